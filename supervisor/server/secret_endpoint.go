package server

import (
	"fmt"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// endpointWarnings reports the mistakes in the S3 endpoints of a set, which may be nil. If secret is not "", it examines
// only that secret.
func (s *Server) endpointWarnings(v *state.View, set *state.Set, secret string) (warnings []string) {
	if set == nil {
		return nil
	}
	type use struct{ location, secret string }
	var repositories []use
	if a := set.Spec.Archive; a != nil {
		repositories = append(repositories, use{a.To, a.Secret})
	}
	if r := set.Spec.Restore; r != nil {
		repositories = append(repositories, use{r.From, r.Secret})
	}

	ns := set.Meta.Namespace
	for _, used := range repositories {
		repository, name := used.location, used.secret
		if !spec.IsBucket(repository) || (secret != "" && name != secret) {
			continue
		}
		values, err := s.unsealAll(ns, name, v.SecretValues(ns, spec.SecretRef{Name: name, Key: spec.EndpointKey}))
		if err != nil {
			warnings = append(warnings, "cannot check the endpoint of the repository: "+err.Error())
		} else if mistake := endpointMistake(string(values[spec.EndpointKey].Value), repository); mistake != "" {
			warnings = append(warnings, fmt.Sprintf("the key %s of secret %s %s, so statefulset %s may be unable to use its repository. To correct it, run: %s",
				spec.EndpointKey, name, mistake, set.Meta.Name, spec.WithNamespace("supctl secret update "+name+" --from-literal endpoint=URL", ns)))
		}
	}
	return warnings
}

// endpointMistake returns a predicate that says what is wrong with the endpoint of a repository, or "". It never quotes the value.
func endpointMistake(endpoint, repository string) string {
	endpoint = strings.TrimRight(endpoint, "\r\n") // a variable loses its final line break
	bucket, _, _ := strings.Cut(strings.TrimPrefix(repository, "s3://"), "/")
	address := endpoint
	if _, afterScheme, found := strings.Cut(endpoint, "://"); found {
		address = afterScheme
	}
	_, path, _ := strings.Cut(address, "/")
	first, _, _ := strings.Cut(path, "/")

	switch {
	case strings.ContainsAny(endpoint, " \t\n"):
		return "contains whitespace"
	case first == bucket:
		return "includes the name of the bucket, which belongs only in the repository"
	default:
		return ""
	}
}
