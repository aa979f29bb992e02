package builtin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"supd/supervisor/spec"
)

// configurationFields returns the names of the fields of a definition that its database server must load.
func configurationFields(set *spec.StatefulSetSpec) (names []string) {
	add := func(name string, items int) {
		if items > 0 {
			names = append(names, name)
		}
	}
	add("settings", len(set.Settings))
	add("access", len(set.Access))
	add("logins", len(set.Logins))
	add("databases", len(set.Databases))
	return names
}

// CheckConfiguration returns the problems of a set's settings, access rules, logins and databases that depend on the Program in
// its template. The server itself checks the names and values of the settings.
func CheckConfiguration(set *spec.StatefulSetSpec, t spec.Template) []spec.Problem {
	fields := configurationFields(set)
	if len(fields) == 0 || len(t.Processes) == 0 {
		return nil
	}

	var problems []spec.Problem
	for _, field := range fields {
		if why := whyUnsupported(field, t.Processes[0]); why != "" {
			problems = append(problems, spec.Problem{Path: "spec." + field, Message: why})
		}
	}
	if len(problems) > 0 {
		return problems
	}

	b, texts := Of(t.Processes[0].Exec), textsOf(set)
	if tooLarge(set, texts) {
		return b.settingProblems(set, nil)
	}
	main := b.processOf(set, 0, texts, nil)
	if slices.Contains(main.args, "--sentinel") {
		return []spec.Problem{{Path: "spec.settings", Message: "Sentinel rewrites its own configuration file, so it cannot have settings. Put them into that file"}}
	}

	if !main.serves {
		problems = append(problems, spec.Problem{Path: "spec." + fields[0], Warning: true, Message: fmt.Sprintf(
			"this field takes effect only if the command of process %s starts the server through the Program, for example with %s", t.Processes[0].Name, entrypoint)})
	}
	return slices.Concat(problems, b.settingProblems(set, main.args), main.ownerWarnings())
}

// whyUnsupported explains why a main process cannot load a field, or returns "".
func whyUnsupported(field string, main spec.Process) string {
	b := Of(main.Exec)
	supported := "the built-in Program of PostgreSQL"
	isSupported := b.IsPostgres()
	if field == "settings" {
		supported = "the built-in Programs of PostgreSQL, MariaDB, Redis and Valkey"
		isSupported = b.isDatabase()
	}

	switch {
	case !isSupported:
		return fmt.Sprintf("the field %s works only with %s, but the main process runs %s. Remove the field, and configure the process through its files or arguments",
			field, supported, cmp.Or(main.Image, "its own command"))
	case ConfigureScript(main) == "":
		return fmt.Sprintf("the field %s needs the unedited built-in Program, but the main process runs %s with an edited Program or without one. "+
			"Remove the field, or use the built-in Program", field, main.Image)
	}
	return ""
}

// settingProblems refuses the settings that supd manages, and those that the server's arguments also set. It warns of doubtful values.
func (b *BuiltIn) settingProblems(set *spec.StatefulSetSpec, args []string) (problems []spec.Problem) {
	rules := settingRulesOf(b.database)
	inArguments := rules.inArguments(args)
	spellings := map[string]string{}

	for _, name := range slices.Sorted(maps.Keys(set.Settings)) {
		key := rules.key(name)
		message := rules.refusal(set, name, set.Settings[name])
		switch {
		case message != "":
		case slices.Contains(inArguments, key):
			message = fmt.Sprintf("the arguments of process %s also set %s. Remove it from args or from settings", set.Processes[0].Name, name)
		case spellings[key] != "":
			message = fmt.Sprintf("%s and %s are the same setting. Remove one of them", spellings[key], name)
		}

		spellings[key] = name
		if message != "" {
			problems = append(problems, spec.Problem{Path: "spec.settings." + name, Message: message})
		} else if doubt := doubtAbout(set, key, set.Settings[name]); doubt != "" {
			problems = append(problems, spec.Problem{Path: "spec.settings." + name, Message: doubt, Warning: true})
		}
	}
	return problems
}

// ownerWarnings names the owners of databases that the definition does not create.
func (p *process) ownerWarnings() (warnings []spec.Problem) {
	superuser := cmp.Or(p.env["POSTGRES_USER"], "postgres")
	if superuser == unknown || p.sets("POSTGRES_USER_FILE") {
		return nil
	}

	for i, database := range p.set.Databases {
		isLogin := slices.ContainsFunc(p.set.Logins, func(login spec.Login) bool { return login.Name == database.Owner })
		if database.Owner != "" && database.Owner != superuser && !isLogin {
			warnings = append(warnings, spec.Problem{Path: fmt.Sprintf("spec.databases[%d].owner", i), Warning: true, Message: fmt.Sprintf(
				"the set declares no login %q. Unless that role already exists, add a login block for it", database.Owner)})
		}
	}
	return warnings
}
