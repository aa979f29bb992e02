package engine

import (
	"fmt"
	"strings"

	"supd/supervisor/keeper"
)

// maxName keeps a file name that consists of two names below the file system's limit of 255 bytes.
const maxName = 120

// key names a process of a member.
type key struct{ member, process string }

func (k key) String() string { return k.member + " " + k.process }

// label names the process in messages. String is an identifier that other keepers and guards depend on.
func (k key) label() string { return "process " + k.process + " of " + k.member }

// file is the key as one file name; @ is in neither part.
func (k key) file() string { return keeper.FileName(k.member) + "@" + keeper.FileName(k.process) }

func keyOf(file string) (key, error) {
	m, p, ok := strings.Cut(file, "@")
	if !ok {
		return key{}, fmt.Errorf("%q is not a valid keeper file name", file)
	}
	member, err := keeper.NameOf(m)
	if err != nil {
		return key{}, err
	}
	process, err := keeper.NameOf(p)
	if err != nil {
		return key{}, err
	}
	return key{member, process}, nil
}

func (k key) check() error {
	if k.member == "" || k.process == "" {
		return keeper.Invalid("member and process names are required")
	}
	if len(keeper.FileName(k.member)) > maxName || len(keeper.FileName(k.process)) > maxName {
		return keeper.Invalid("the name of %s is too long", k.label())
	}
	return nil
}
