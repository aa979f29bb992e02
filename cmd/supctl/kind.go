package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// kindOf is a resource with the names that it has on the command line.
type kindOf struct {
	resource client.Resource
	word     string // as it is printed: "statefulset"
	names    []string
}

// The kinds that individual commands refer to.
var (
	setKind     = kindOf{client.StatefulSets, "statefulset", []string{"statefulset", "statefulsets", "sts", "sets", "statefulset.apps", "statefulsets.apps"}}
	memberKind  = kindOf{client.Members, "member", []string{"member", "members", "m", "pod", "pods", "po"}}
	volumeKind  = kindOf{client.Volumes, "volume", []string{"volume", "volumes", "vol", "vols", "pvc", "pv", "persistentvolumeclaim", "persistentvolumeclaims"}}
	nodeKind    = kindOf{client.Nodes, "node", []string{"node", "nodes", "no"}}
	secretKind  = kindOf{client.Secrets, "secret", []string{"secret", "secrets"}}
	webhookKind = kindOf{client.Webhooks, "webhook", []string{"webhook", "webhooks"}}
	eventKind   = kindOf{client.Events, "event", []string{"event", "events", "ev"}}
)

var kindTable = []kindOf{
	setKind,
	memberKind,
	volumeKind,
	{client.Services, "service", []string{"service", "services", "svc"}},
	{client.Programs, "program", []string{"program", "programs", "prog"}},
	secretKind,
	webhookKind,
	{client.Revisions, "revision", []string{"revision", "revisions", "rev"}},
	nodeKind,
	{client.Namespaces, "namespace", []string{"namespace", "namespaces", "ns"}},
	eventKind,
}

func parseKind(s string) (kindOf, error) {
	low := strings.ToLower(s)
	var all, names []string
	for _, k := range kindTable {
		if slices.Contains(k.names, low) {
			return k, nil
		}
		all = append(all, k.word)
		names = append(names, k.names...)
	}
	return kindOf{}, &spec.Error{
		Code: spec.CodeInvalid, Cause: errNoKind,
		Message: fmt.Sprintf("unknown kind %q%s", s, suggestion(low, kindHints, names, "Write the kind before a name, as in: member web-0. Valid kinds: "+strings.Join(all, ", "))),
	}
}

// errNoKind is the cause of a usage error about arguments that do not begin with a kind. See withKindAdvice.
var errNoKind = errors.New("the kind is missing")

// parseTarget parses "KIND/NAME" or "KIND NAME".
func parseTarget(args []string) (kindOf, string, error) {
	kind, name, slash := strings.Cut(args[0], "/")
	switch {
	case slash && len(args) == 1:
	case !slash && len(args) == 2:
		name = args[1]
	default:
		return kindOf{}, "", &spec.Error{Code: spec.CodeInvalid, Cause: errNoKind, Message: "expected KIND/NAME or KIND NAME, such as sts/web"}
	}
	k, err := parseKind(kind)
	if err == nil && name == "" {
		err = usagef("missing name: expected KIND/NAME or KIND NAME")
	}
	return k, name, err
}

// parseName parses "NAME" or "KIND/NAME", where KIND must be k.
func (k kindOf) parseName(arg string) (string, error) {
	got, name, err := parseTargetOr(arg, k.word)
	if err == nil && got.resource != k.resource {
		err = usagef("expected a %s, got %s/%s", k.word, got.word, name)
	}
	return name, err
}

// parseTargetOr parses "KIND/NAME", or a bare "NAME" of the default kind word.
func parseTargetOr(arg, word string) (kindOf, string, error) {
	if !strings.Contains(arg, "/") {
		arg = word + "/" + arg
	}
	return parseTarget([]string{arg})
}
