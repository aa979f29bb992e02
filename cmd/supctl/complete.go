package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/sys/xslices"
)

// argumentKinds returns the resources that a command accepts by bare name, and those that it accepts after a kind.
func argumentKinds(cmd *cobra.Command) (bare, withKind []client.Resource) {
	sets := []client.Resource{client.StatefulSets}
	path := strings.TrimPrefix(cmd.CommandPath(), "supctl ")
	first, _, _ := strings.Cut(path, " ")

	switch path {
	case "get", "describe", "wait":
		for _, k := range kindTable {
			withKind = append(withKind, k.resource)
		}
		return nil, withKind
	case "delete":
		return nil, deletionOrder
	case "edit":
		return sets, xslices.Filter(deletionOrder, func(r client.Resource) bool { return defined[r] != "" })
	case "label":
		return nil, []client.Resource{client.StatefulSets, client.Nodes}
	case "explain":
		return explained, explained
	case "status":
		return []client.Resource{client.StatefulSets, client.Members, client.Nodes}, nil
	case "top":
		return nil, []client.Resource{client.Members, client.Nodes}
	case "start", "stop", "restart", "logs":
		return setsAndMembers, setsAndMembers
	case "backup", "restore", "archive list", "switchover", "failover", "upgrade-database", "volume snapshot", "volume snapshots", "volume restore", "images update",
		"confirm-members":
		return sets, nil
	case "secret update", "secret delete":
		return []client.Resource{client.Secrets}, nil
	case "exec", "move", "rebuild":
		return []client.Resource{client.Members}, nil
	case "cordon", "uncordon", "drain", "cluster leave", "cluster transfer-leader":
		first = "node"
	case "node list", "node unforget", "volume list":
		return nil, nil
	}

	switch first {
	case "scale", "rollout", "ps":
		return sets, sets
	case "node":
		return []client.Resource{client.Nodes}, nil
	case "volume":
		return []client.Resource{client.Volumes}, nil
	}
	return nil, nil
}

// resourcesAt returns the resources that arg may name, given the arguments before it, and arg without "KIND/".
func resourcesAt(cmd *cobra.Command, before []string, arg string) (resources []client.Resource, name string) {
	bare, withKind := argumentKinds(cmd)
	if len(before) > 0 {
		if withKind == nil && !strings.Contains(cmd.Use, "NAME...") { // one name, and then a command or labels
			return nil, arg
		}
		if k, err := parseKind(before[0]); err == nil && slices.Contains(withKind, k.resource) {
			return []client.Resource{k.resource}, arg
		}
	}
	word, name, slash := strings.Cut(arg, "/")
	if k, err := parseKind(word); slash && err == nil && slices.Contains(slices.Concat(bare, withKind), k.resource) {
		return []client.Resource{k.resource}, name
	}
	return bare, arg
}

// knownNames lists names for suggestions. It omits those that the daemon does not return within the request timeout.
func (a *app) knownNames(ctx context.Context, resources []client.Resource) (names []string) {
	c, err := a.client()
	if err != nil {
		return nil
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, a.requestTimeout)
	defer cancel()
	for _, r := range resources {
		if more, err := namesOf(ctx, c, r, client.ReadOptions{Namespace: a.namespace}); err == nil {
			names = append(names, more...)
		}
	}
	return names
}

// completeArgument offers object names, or kinds if the command's first argument is a kind.
func (a *app) completeArgument(cmd *cobra.Command, before []string, typed string) ([]string, cobra.ShellCompDirective) {
	if !cmd.Flags().Changed("namespace") {
		a.useContextNamespace()
	}
	if cmd.Name() == "backup" && len(before) == 1 {
		return offer(a.backupNames(cmd.Context(), before[0]), typed)
	}

	resources, name := resourcesAt(cmd, before, typed)
	var words []string
	if resources != nil {
		for _, n := range a.knownNames(cmd.Context(), resources) {
			words = append(words, strings.TrimSuffix(typed, name)+n)
		}
	} else if len(before) == 0 {
		_, kinds := argumentKinds(cmd)
		for _, r := range kinds {
			words = append(words, typed[:strings.LastIndex(typed, ",")+1]+string(r))
		}
	}
	return offer(slices.DeleteFunc(words, func(w string) bool { return slices.Contains(before, w) }), typed)
}

func offer(words []string, typed string) ([]string, cobra.ShellCompDirective) {
	return slices.DeleteFunc(words, func(w string) bool { return !strings.HasPrefix(w, typed) }), cobra.ShellCompDirectiveNoFileComp
}

// addCompletions sets up shell completion for the kinds and names of all commands, and for the values of --context, -n and -o.
func (a *app) addCompletions(root *cobra.Command) error {
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if bare, withKind := argumentKinds(cmd); len(bare)+len(withKind) > 0 && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = a.completeArgument
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(root)
	return errors.Join(
		root.RegisterFlagCompletionFunc("context", a.completeContext),
		root.RegisterFlagCompletionFunc("namespace", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return offer(a.knownNames(cmd.Context(), []client.Resource{client.Namespaces}), typed)
		}),
		root.RegisterFlagCompletionFunc("output", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return offer(strings.Fields(cmd.Annotations[outputs]), typed)
		}))
}
