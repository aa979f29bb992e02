package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ConfigurationFile holds a Configuration, in the directory of supd-db. The node writes it before each start and at each
// reload, and removes it if the set declares nothing.
const ConfigurationFile = "configuration.json"

// The prefixes of the lines with which the command that loads a Configuration reports to the node.
const (
	// ProblemPrefix precedes the cause of a failure. That line enters the cluster's log, so it must not contain a secret.
	ProblemPrefix = "supd-problem: "
	// PendingRestartPrefix precedes the names of the settings that wait for a restart, separated by spaces.
	PendingRestartPrefix = "pending-restart: "
	// LoweredMark follows such a name if the setting is a limit that the primary must lower before its replicas can.
	LoweredMark = ":lowered"
)

// Configuration is what a set's definition declares for its database server.
type Configuration struct {
	Settings  map[string]string `json:"settings,omitempty"`
	Access    []string          `json:"access,omitempty"`
	Logins    []Login           `json:"logins,omitempty"`
	Databases []Database        `json:"databases,omitempty"`
}

// Login is a role that can log in.
type Login struct {
	Name string `json:"name"`
	// Verifier is the password as PostgreSQL stores it for SCRAM-SHA-256. It is the same on all members of a set.
	Verifier string `json:"verifier"`
}

// Database is a database that must exist. Owner may be empty.
type Database struct {
	Name       string   `json:"name"`
	Owner      string   `json:"owner,omitempty"`
	Extensions []string `json:"extensions,omitempty"`
}

// ReadConfiguration reads a ConfigurationFile. A missing file declares nothing.
func ReadConfiguration(path string) (declared Configuration, err error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return declared, nil
	}
	if err == nil {
		err = json.Unmarshal(content, &declared)
	}
	if err != nil {
		return Configuration{}, fmt.Errorf("cannot read the set's configuration: %w", err)
	}
	return declared, nil
}
