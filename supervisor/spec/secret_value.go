package spec

import (
	"bytes"
	"errors"
	"fmt"
)

// VariableValue returns the part of a secret that a variable receives. It omits a byte-order mark and one line ending.
func VariableValue(secret []byte) []byte {
	value, hadNewline := bytes.CutSuffix(secret, []byte("\n"))
	if hadNewline {
		value = bytes.TrimSuffix(value, []byte("\r"))
	}
	return bytes.TrimPrefix(value, []byte("\ufeff"))
}

// CheckSecretVariable returns an error if Linux cannot pass a secret in the named variable. The error does not quote the value.
func CheckSecretVariable(name string, secret []byte, pageSize int) error {
	limit := 32 * pageSize // MAX_ARG_STRLEN
	value := VariableValue(secret)
	switch {
	case bytes.IndexByte(value, 0) >= 0:
		return errors.New("the value contains a NUL byte")
	case len(name+"=\x00")+len(value) > limit:
		return fmt.Errorf("the value is too large (Linux limits a variable to %d KiB, including its name)", limit>>10)
	}
	return nil
}

// SecretComparison compares a key of one of the cluster's secrets with a node's files for that secret.
type SecretComparison struct {
	Secret string `json:"secret"`
	Key    string `json:"key"`
	// Path is the key's file on the node, or "" if there is none.
	Path   string           `json:"path,omitempty"`
	Result ComparisonResult `json:"result"`
}

// ComparisonResult is the result of a SecretComparison.
type ComparisonResult string

// The results of a SecretComparison.
const (
	ValueSame ComparisonResult = "Same"
	// ValueDiffers also covers a file whose key the cluster lacks.
	ValueDiffers ComparisonResult = "Differs"
	// ValueOnlyInCluster is for a key that the member does not require, and for which the node has no file.
	ValueOnlyInCluster ComparisonResult = "OnlyInCluster"
)
