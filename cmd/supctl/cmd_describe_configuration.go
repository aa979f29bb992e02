package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// configuration prints what a set declares for its database server, with one item on each line.
func (d *describer) configuration(s *spec.StatefulSetSpec) {
	list := func(name string, items []string) {
		for i, item := range items {
			if i == 0 {
				d.field(name, "%s", item)
			} else {
				d.app.printf("%*s%s\n", fieldWidth, "", item)
			}
		}
	}

	list("Settings", xslices.Map(slices.Sorted(maps.Keys(s.Settings)), func(name string) string { return fmt.Sprintf("%s = %q", name, s.Settings[name]) }))
	list("Access", s.Access)
	list("Logins", xslices.Map(s.Logins, func(login spec.Login) string {
		return login.Name + ", with the password in secret " + login.PasswordSecret
	}))
	list("Databases", xslices.Map(s.Databases, databaseWords))
}

func databaseWords(database spec.Database) string {
	words := database.Name
	if database.Owner != "" {
		words += ", owned by " + database.Owner
	}
	if len(database.Extensions) > 0 {
		words += ", with " + strings.Join(database.Extensions, ", ")
	}
	return words
}
