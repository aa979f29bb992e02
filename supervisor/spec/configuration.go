package spec

import (
	"maps"
	"slices"
)

// Login is an account of a set's database. supd creates it and keeps its password current, and never drops it.
type Login struct {
	// The name of the role.
	Name string `json:"name"`
	// The key of one of the namespace's secrets that holds the password, as NAME/KEY. Updating the secret changes the password.
	PasswordSecret string `json:"passwordSecret"`
}

// Database is a database in a set's server. supd creates it, and never drops it or its extensions.
type Database struct {
	// The name of the database.
	Name string `json:"name"`
	// The role that owns the database. If omitted, a new database belongs to the superuser, and an existing one keeps its owner.
	Owner string `json:"owner,omitempty"`
	// The extensions to create in the database.
	Extensions []string `json:"extensions,omitempty"`
}

// Configuration holds the fields of a definition that a running database server loads.
type Configuration struct {
	Settings  map[string]string `json:"settings,omitempty"`
	Access    []string          `json:"access,omitempty"`
	Logins    []Login           `json:"logins,omitempty"`
	Databases []Database        `json:"databases,omitempty"`
}

// Configuration returns a copy of the definition's settings, access rules, logins and databases, or nil if it has none.
func (s *StatefulSetSpec) Configuration() *Configuration {
	if !s.HasConfiguration() {
		return nil
	}
	return new(Configuration{Settings: s.Settings, Access: s.Access, Logins: s.Logins, Databases: s.Databases}.clone())
}

// HasConfiguration reports whether Configuration is not nil, without copying it.
func (s *StatefulSetSpec) HasConfiguration() bool {
	return len(s.Settings)+len(s.Access)+len(s.Logins)+len(s.Databases) > 0
}

// setConfiguration is the reverse of Configuration.
func (s *StatefulSetSpec) setConfiguration(from *Configuration) {
	var c Configuration
	if from != nil {
		c = from.clone()
	}
	s.Settings, s.Access = c.Settings, c.Access
	s.Logins, s.Databases = c.Logins, c.Databases
}

func (c Configuration) clone() Configuration {
	c.Settings = maps.Clone(c.Settings)
	c.Access = slices.Clone(c.Access)
	c.Logins = slices.Clone(c.Logins)
	c.Databases = slices.Clone(c.Databases)
	for i := range c.Databases {
		c.Databases[i].Extensions = slices.Clone(c.Databases[i].Extensions)
	}
	return c
}

// Source returns the source of the login's password.
func (l Login) Source() SecretSource { return SecretSource{Secret: l.PasswordSecret} }

// PasswordSources returns the sources of all logins' passwords. c may be nil.
func (c *Configuration) PasswordSources() (sources []SecretSource) {
	if c == nil {
		return nil
	}
	for _, login := range c.Logins {
		sources = append(sources, login.Source())
	}
	return sources
}
