package builtin

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// certificateCommand is the script that makes a running server load its renewed certificate.
const certificateCommand = "program-certificate"

// tls returns what the Program adds to sets with TLS, or nil. program.sh reads tls.sh if it exists.
func (b *BuiltIn) tls() *spec.ProgramTLS {
	if !b.isDatabase() {
		return nil
	}
	return &spec.ProgramTLS{
		Scripts: []spec.Script{
			{Name: certificateCommand, Content: "#!/bin/bash\n. " + spec.ScriptDir + "/common.sh\n. $bin/program.sh\nload_certificate\n"},
			{Name: "tls.sh", Content: text(strings.TrimSuffix(b.script, ".sh") + "-tls.sh")},
		},
		OnCertificate: []string{certificateCommand},
	}
}

// tlsProblems refuses a definition in which Redis would need one port for both kinds of connections.
func (b *BuiltIn) tlsProblems(set *spec.StatefulSetSpec) []spec.Problem {
	if b.database != redisDatabase || set.TLS.Mode() != spec.TLSOffered {
		return nil
	}

	name := b.database.port.Name + spec.TLSPortSuffix
	if slices.ContainsFunc(set.Processes[0].Ports, func(p spec.Port) bool { return p.Name == name }) {
		return nil
	}
	return []spec.Problem{{Path: "spec.tls.required", Message: fmt.Sprintf(
		"%s cannot accept TLS and plain connections on the same port. Add a port named %s to the process, such as: port %[2]q { port = 6380 }", b.Name(), name)}}
}

// UserAfterRoot returns the user to which a built-in Program switches if the process runs as root, or "".
func UserAfterRoot(e spec.Exec) string {
	b := Of(e)
	if b == nil || (e.User != "" && !isRoot(e.User)) {
		return ""
	}
	for _, v := range e.Env {
		if v.Name == ownerVariable && v.Value != "" {
			return v.Value
		}
	}
	return b.User
}
