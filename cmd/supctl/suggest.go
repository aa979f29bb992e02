package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// hint suggests the supctl equivalent of commands, flags or kinds from other tools.
type hint struct{ words, text string }

// commandHints cover commands of kubectl, systemctl, nomad and docker compose that supctl does not have.
var commandHints = []hint{
	{
		"annotate patch set expose",
		"Make this change in the definition. Export it (supctl get sts NAME -o hcl), " +
			"edit the file and apply it (supctl apply -f FILE), or run: supctl edit sts NAME",
	},
	{"replace run up daemon-reload", "To create or update objects from a definition, run: supctl apply -f FILE"},
	{"down rm", "Use supctl stop NAME to stop a set without deleting it, or supctl delete -f FILE to delete it"},
	{"ls list list-units", "To list sets, members and services, run: supctl get all"},
	{"job", "The equivalent of a job is a statefulset. Try supctl get sts, supctl apply -f FILE or supctl stop NAME"},
	{"alloc", "The equivalent of an allocation is a member. Try supctl get members, supctl logs MEMBER or supctl exec MEMBER -- COMMAND"},
	{"cat show inspect", "Use supctl get sts NAME -o hcl to print the definition of a set, or supctl describe sts NAME to show its details"},
	{"enable disable mask unmask", "Use supctl stop NAME and supctl start NAME instead. Both persist across reboots"},
	{"is-active is-failed", "To check a set from a script, use the exit status of: supctl wait sts/NAME --for=ready --timeout 1s"},
	{
		"reload try-restart reload-or-restart",
		"Use supctl restart NAME to restart members in order, or supctl exec MEMBER -- COMMAND to run the program's own reload command",
	},
	{"kill", "Use supctl delete member MEMBER to recreate a member immediately, or supctl stop MEMBER to keep it stopped"},
	{"pause unpause resume undo revert history", "To manage rollouts, see supctl rollout --help"},
	{"attach debug", "Use supctl exec -it MEMBER -- sh to open a shell in a member, or supctl logs -f MEMBER to follow its output"},
	{"port port-forward proxy", "Each member has its own address (supctl get members -o wide). To reach a member from another network, use ssh -L"},
	{"taint", "To keep new members off a node, run: supctl cordon NODE"},
	{"cluster-info server info", "To show the state of the cluster, run: supctl cluster status"},
	{"context contexts ctx login", "To save and select the address and credentials of a cluster, see supctl config --help"},
	{"api-resources", "To list the kinds of objects, run: supctl --help"},
	{"stats", "To show the resource usage of members, run: supctl top"},
}

// flagHints cover flags of those tools.
var flagHints = []hint{
	{
		"force grace-period",
		"A member always gets its full stop timeout, and is never replaced while it may still be running. " +
			"To see what the member is waiting for, run: supctl explain NAME",
	},
	{"cascade", "Members are always deleted with their set. Their volumes are retained, unless the set's volumeRetention policy is Delete"},
	{"kubeconfig server cluster", "Select a cluster with --addr or --context. To use another file of contexts, set SUPCTL_CONFIG"},
	{"detach no-block", "To return immediately, use --wait=false"},
	{"record", "To record why you made a change, use --reason TEXT"},
}

// kindHints cover Kubernetes kinds that supd does not have.
var kindHints = []hint{
	{
		"deployment deployments deploy daemonset daemonsets ds replicaset replicasets rs job jobs",
		"Every workload in supd is a statefulset. To list them, run: supctl get sts",
	},
	{"configmap configmaps cm", "A ConfigMap becomes part of the set that it is applied with. To see it, run: supctl get sts NAME -o hcl"},
	{"endpoints ep", "To list the addresses of members, run: supctl get members -o wide"},
}

// suggestion returns the suffix for an error about an unknown word: its hint, the closest known word, or the fallback.
func suggestion(word string, hints []hint, known []string, fallback string) string {
	for _, h := range hints {
		if slices.Contains(strings.Fields(h.words), word) {
			return ". " + h.text
		}
	}
	return cmp.Or(didYouMean(word, known), ". "+fallback)
}

// didYouMean returns a suffix that suggests the closest known word, or "" if none is close.
func didYouMean(word string, known []string) string {
	if nearest := spec.Nearest(word, known); nearest != "" {
		return fmt.Sprintf(" (did you mean %q?)", nearest)
	}
	return ""
}

func commandNames(cmd *cobra.Command) (names []string) {
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}

// unknownCommand validates the root command's arguments. Any argument there is an unknown command.
func unknownCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hints := slices.Concat(commandHints, subcommandHints(root, args))
	return usagef("unknown command %q%s", args[0], suggestion(args[0], hints, commandNames(root), "For a list of commands, run: supctl --help"))
}

// subcommandHints returns a hint if args begin with a subcommand that lacks its group.
func subcommandHints(root *cobra.Command, args []string) []hint {
	var meant []string
	for _, group := range root.Commands() {
		for _, sub := range group.Commands() {
			isMeant := sub.Name() == args[0] || slices.Contains(sub.SuggestFor, args[0])
			if sub.IsAvailableCommand() && isMeant {
				meant = append(meant, commandLine(slices.Concat([]string{group.Name(), sub.Name()}, args[1:])))
			}
		}
	}
	if len(meant) == 0 {
		return nil
	}
	return []hint{{args[0], "Did you mean: " + strings.Join(meant, ", or ")}}
}

func commandLine(args []string) string {
	return "supctl " + strings.Join(xslices.Map(args, spec.ShellWord), " ")
}

func isDuration(word string) bool {
	_, err := time.ParseDuration(word)
	return err == nil
}

// noArgs validates the arguments of a command that has only flags.
func noArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.Flags().Changed("wait") && isDuration(args[0]):
		return usagef("unexpected argument %q. To limit the wait, write: --wait --timeout %[1]s", args[0])
	case cmd.Flags().Lookup("filename") != nil:
		files := strings.Join(xslices.Map(args, spec.ShellWord), " -f ")
		return usagef("unexpected argument %q. Put -f before each file, as in: %s -f %s", args[0], cmd.CommandPath(), files)
	case cmd.Flags().Lookup("for") != nil:
		return usagef("unexpected argument %q. To select an object, run: %s --for KIND/NAME", args[0], cmd.CommandPath())
	}
	return usagef("unexpected argument %q. For usage, run: %s --help", args[0], cmd.CommandPath())
}

// withKindAdvice replaces an error about a missing kind with the corrected command line, if the first argument is a
// definition file or the name of an object. It never runs that command, which might delete something.
func (a *app) withKindAdvice(ctx context.Context, cmd *cobra.Command, line []string, err error) error {
	name := cmd.Flags().Arg(0)
	at := slices.Index(line, name)
	if _, kindErr := parseKind(name); at < 0 || kindErr == nil {
		return err
	}
	if isFlagValue := at > 0 && strings.HasPrefix(line[at-1], "-"); isFlagValue { // as in -n web web
		at += 1 + slices.Index(line[at+1:], name)
	}
	with := func(word string) string { return commandLine(slices.Insert(slices.Clone(line), at, word)) }

	isFile := slices.Contains([]string{".hcl", ".yaml", ".yml", ".json"}, filepath.Ext(name))
	if isFile && cmd.Flags().Lookup("filename") != nil {
		return usagef("%q is not a kind. Put -f before a file, as in: %s", name, with("-f"))
	}

	ctx, cancel := context.WithTimeout(ctx, a.requestTimeout)
	defer cancel()
	_, accepted := argumentKinds(cmd)
	for _, k := range kindTable {
		if slices.Contains(accepted, k.resource) && slices.Contains(a.knownNames(ctx, []client.Resource{k.resource}), name) {
			return usagef("%q is not a kind. Put the kind before the name, as in: %s", name, with(k.word))
		}
	}
	return err
}

// flagError explains a flag that cannot be parsed. If the flag follows an unknown command, it reports the command.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); len(args) > 0 && !cmd.HasParent() {
		return unknownCommand(cmd, args)
	}
	help := "For usage, run: " + cmd.CommandPath() + " --help"
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return usagef("%v. %s", err, help)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return usagef("%v%s", err, suggestion(unknown.GetSpecifiedName(), flagHints, names, help))
}

// acceptAlwaysOn accepts kubectl flags for behavior that is always enabled in supctl. They cannot be disabled.
func acceptAlwaysOn(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		cmd.Flags().BoolFunc(name, "", func(value string) error {
			if value != "true" {
				return errors.New("this option cannot be disabled")
			}
			return nil
		})
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// withNearNames adds similar names to a not-found error, for the first argument that the error mentions.
func (a *app) withNearNames(ctx context.Context, cmd *cobra.Command, err error) error {
	args := cmd.Flags().Args()
	words := xslices.Map(strings.Fields(err.Error()), func(word string) string { return strings.Trim(word, `.:;,"()`) })
	for i, arg := range args {
		resources, name := resourcesAt(cmd, args[:i], arg)
		if !slices.Contains(words, name) {
			continue
		}
		names := a.knownNames(ctx, resources)
		if near := nearNames(name, names); len(near) > 0 && !slices.Contains(names, name) {
			return fmt.Errorf("%w (did you mean %s?)", err, strings.Join(near, " or "))
		}
	}
	return err
}

// nearNames returns up to three names that the user may have meant by got: misspellings first, then names that start
// with got. A different ordinal is not a misspelling, so web-1 is never suggested for web-7.
func nearNames(got string, names []string) (near []string) {
	left := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return got != stem(got) && stem(name) == stem(got) })
	for len(near) < 3 {
		i := slices.Index(left, spec.Nearest(got, left))
		if i < 0 {
			i = slices.IndexFunc(left, func(name string) bool { return strings.HasPrefix(name, got) })
		}
		if i < 0 {
			break
		}
		near = append(near, left[i])
		left = slices.Delete(left, i, i+1)
	}
	return near
}
