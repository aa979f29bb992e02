package spec

import (
	"fmt"
	"slices"
	"time"
)

// Role determines what an account is allowed to do. Each role includes the lower ones.
type Role string

// The roles.
const (
	RoleMetrics  Role = "metrics"  // reads metrics and scrape targets only
	RoleViewer   Role = "viewer"   // read-only access
	RoleOperator Role = "operator" // changes the desired state and runs commands in members
	RoleAdmin    Role = "admin"    // manages accounts, join tokens and snapshots, and abandons nodes and volumes
)

// HiddenValue is what viewers see for the value of an environment variable.
const HiddenValue = "(hidden from viewers)"

// Roles lists the roles from least to most privileged.
func Roles() []Role { return []Role{RoleMetrics, RoleViewer, RoleOperator, RoleAdmin} }

// Includes reports whether r allows everything that other allows. An empty or unknown role includes nothing.
func (r Role) Includes(other Role) bool {
	mine := slices.Index(Roles(), r)
	return mine >= 0 && mine >= slices.Index(Roles(), other)
}

// Account kinds, which determine how the holder authenticates.
const (
	AccountToken       = "token"
	AccountCertificate = "certificate"
)

// MaxAccountNamespaces is the maximum number of namespaces of one account.
const MaxAccountNamespaces = 100

// Account is the API object of a user of the API over TCP. An account without namespaces has access to all of them.
type Account struct {
	APIVersion string        `json:"apiVersion"`
	Kind       string        `json:"kind"`
	Metadata   Meta          `json:"metadata"`
	Spec       AccountSpec   `json:"spec"`
	Status     AccountStatus `json:"status"`
}

// AccountSpec holds an account's permissions and expiry.
type AccountSpec struct {
	Role       Role       `json:"role"`
	Namespaces []string   `json:"namespaces"`
	Kind       string     `json:"kind"`
	Expires    *time.Time `json:"expires"`
}

// AccountStatus is the state of an account at the time it was read.
type AccountStatus struct {
	Expired bool `json:"expired"`
	// CreatedBy is the user who created the account.
	CreatedBy string `json:"createdBy"`
}

// KindAccount is the kind of an Account.
const KindAccount = "Account"

// CheckAccount returns an error if the settings of an account are invalid.
func CheckAccount(name string, role Role, namespaces []string, kind string) error {
	if err := CheckLabel(name); err != nil {
		return fmt.Errorf("invalid account name: %w", err)
	}
	if !slices.Contains(Roles(), role) {
		return fmt.Errorf("unknown role %q: expected metrics, viewer, operator or admin", role)
	}
	if kind != AccountToken && kind != AccountCertificate {
		return fmt.Errorf("unknown account kind %q: expected token or certificate", kind)
	}

	if len(namespaces) > MaxAccountNamespaces {
		return fmt.Errorf(
			"an account can list at most %d namespaces, but %d were specified. To allow all namespaces, omit the list",
			MaxAccountNamespaces, len(namespaces))
	}
	for i, ns := range namespaces {
		if err := CheckLabel(ns); err != nil {
			return fmt.Errorf("invalid namespace: %w", err)
		}
		if slices.Contains(namespaces[:i], ns) {
			return fmt.Errorf("namespace %s is listed more than once", ns)
		}
	}
	return nil
}
