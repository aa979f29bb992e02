package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) logsCommand() *cobra.Command {
	var o client.LogOptions
	var of logsOf
	var sinceTime string
	cmd := &cobra.Command{
		Use:   "logs MEMBER | SET | -l SELECTOR",
		Short: "Print the logs of a member or a set",
		Long: `Print the output of a member's main process, or of the process named by -c. The member can be
on any node. For a set or a selector, print the logs of all members, with the member's name
before each line. With -f, supctl also picks up members that start later, and keeps following
a member that moves to another node.

By default, the log covers the current run of the process. With --since or --since-time, it
also includes up to five earlier runs. These options are accurate to about two
seconds, and err on the side of showing more. Times from --timestamps can be up to two seconds
late, or more in the older part of a long log.

The size of a log is limited by log_max in the node's configuration, and the oldest lines are
dropped first. A line that starts with "[supd:" marks where lines are missing.

Exit status: 0 success, 2 usage error, 3 not found, 4 refused or access revoked while following,
5 daemon or node unreachable (including in the middle of the log).`,
		Example: `  supctl logs web-0 -f --tail 20
  supctl logs web-0 --previous
  supctl logs web-0 --since 10m
  supctl logs web -f
  supctl logs -l app=web --timestamps`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().BoolVarP(&o.Follow, "follow", "f", false, "keep running and print new lines")
	cmd.Flags().IntVar(&o.Tail, "tail", -1, "number of recent lines to print, or -1 for all")
	cmd.Flags().Var(durationValue(&o.Since, 0), "since", "print only lines written within this duration, such as 10m")
	cmd.Flags().StringVar(&sinceTime, "since-time", "", "print only lines written since this time (RFC 3339)")
	cmd.Flags().BoolVarP(&o.Previous, "previous", "p", false, "print the log of the previous run")
	cmd.Flags().StringVarP(&o.Process, "process", "c", "", "print the log of this process (default: the main process)")
	cmd.Flags().BoolVar(&of.isSet, "all-members", false, "treat the name as a set, and omit member names unless --prefix is given")
	cmd.Flags().StringVarP(&of.selector, "selector", "l", "", "select members by labels, such as app=web,tier!=cache")
	cmd.Flags().BoolVarP(&o.Timestamps, "timestamps", "t", false, "prefix each line with a timestamp (RFC 3339, UTC)")
	cmd.Flags().BoolVar(&of.prefix, "prefix", false, "prefix each line with the member's name (the default for a set or a selector)")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		switch {
		case (len(args) == 1) == (of.selector != ""):
			return usagef("specify exactly one of MEMBER, SET or -l SELECTOR")
		case o.Follow && o.Previous:
			return usagef("-f cannot be combined with --previous, because the log of an earlier run receives no new lines")
		case o.Tail < -1:
			return usagef("--tail must be 0 or greater, or -1 for all lines")
		case o.Since < 0 || (cmd.Flags().Changed("since") && o.Since == 0):
			return usagef("--since must be greater than 0")
		case o.Since > 0 && sinceTime != "":
			return usagef("--since cannot be combined with --since-time")
		}
		if sinceTime != "" {
			var err error
			if o.SinceTime, err = spec.ParseTime(sinceTime); err != nil {
				return usagef("invalid value %q for --since-time: expected a time such as 2006-01-02T15:04:05Z", sinceTime)
			}
		}
		of.prefixGiven = cmd.Flags().Changed("prefix")
		return a.withClient(func(c *client.Client) error { return a.logs(cmd.Context(), c, args, of, o) })
	})
	return cmd
}

func (a *app) logs(ctx context.Context, c *client.Client, args []string, of logsOf, o client.LogOptions) (err error) {
	member := ""
	switch {
	case len(args) == 0:
	case of.isSet:
		of.set, err = setKind.parseName(args[0])
	default:
		member, of.set, err = memberOrSet(args[0])
	}

	switch {
	case err != nil:
		return err
	case member != "":
		err = (&logWriter{out: a.stdout}).copy(ctx, c, a.namespace, member, of.prefix, o)
		if err == nil || spec.CodeOf(err) != spec.CodeNotFound {
			return err
		}
		// A bare name that ends in a number, such as redis-7, may be the name of a set.
		if member != args[0] || !a.onlySetHas(ctx, c, member) {
			return err
		}
		of.set = member
	}

	of.prefix = of.prefix || (!of.isSet && !of.prefixGiven)
	return a.logsOfMany(ctx, c, of, o)
}

// logsOf chooses members by their set or by a selector.
type logsOf struct {
	set, selector       string
	isSet               bool // --all-members
	prefix, prefixGiven bool
}

// has reports whether to include a member that already matches the selector.
func (of logsOf) has(m spec.Member) bool { return of.set == "" || m.Spec.Set == of.set }

// memberOrSet parses NAME or KIND/NAME. A bare name refers to a member if it ends in an ordinal.
func memberOrSet(arg string) (member, set string, _ error) {
	k, name, err := parseTargetOr(arg, "member")
	_, _, numbered := spec.SplitMember(name)
	switch {
	case err != nil:
		return "", "", err
	case k.resource == client.StatefulSets || (arg == name && !numbered):
		return "", name, nil
	case k.resource != client.Members:
		return "", "", usagef("expected a member or a statefulset, got %s/%s", k.word, name)
	}
	return name, "", nil
}

// onlySetHas reports whether a name such as redis-7 belongs to a set and not to a member.
func (a *app) onlySetHas(ctx context.Context, c *client.Client, name string) bool {
	if _, _, err := c.GetRaw(ctx, client.StatefulSets, a.namespace, name, client.ReadOptions{}); err != nil {
		return false
	}
	_, _, err := c.GetRaw(ctx, client.Members, a.namespace, name, client.ReadOptions{})
	return err != nil && spec.CodeOf(err) == spec.CodeNotFound
}

func (a *app) logsOfMany(ctx context.Context, c *client.Client, of logsOf, o client.LogOptions) error {
	if of.set != "" {
		if _, _, err := c.GetRaw(ctx, client.StatefulSets, a.namespace, of.set, client.ReadOptions{}); err != nil {
			return err
		}
	}
	if o.Follow {
		return a.followSetLogs(ctx, c, of, o)
	}

	members, _, err := client.List[spec.Member](ctx, c, client.Members, client.ReadOptions{Namespace: a.namespace, Selector: of.selector})
	if err != nil {
		return err
	}
	l := &logWriter{out: a.stdout}
	var errs []error
	for _, m := range members { // sequentially, so that the logs are not interleaved
		if of.has(m) && m.Spec.Epoch != 0 {
			errs = append(errs, l.copy(ctx, c, a.namespace, m.Metadata.Name, of.prefix, o))
		}
	}

	if len(errs) == 0 {
		a.notef("No started members found for %s in namespace %s.", of.set+of.selector, a.namespace)
	}
	return errors.Join(errs...)
}

// logWriter writes whole lines from several logs.
type logWriter struct {
	mu  sync.Mutex
	out io.Writer // guarded by mu
}

func (l *logWriter) copy(ctx context.Context, c *client.Client, ns, member string, prefix bool, o client.LogOptions) error {
	body, err := c.Logs(ctx, ns, member, o)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	defer body.Close()

	r := bufio.NewReaderSize(body, 64<<10)
	var remote *spec.Error // why the daemon closed the stream
	begins := true         // false in the middle of a line that does not fit in the buffer
	for {
		line, err := r.ReadSlice('\n')
		if len(line) > 0 {
			if prefix && err != nil && !errors.Is(err, bufio.ErrBufferFull) { // the next member's prefix must start a new line
				line = append(slices.Clip(line), '\n')
			}
			if werr := l.line(member, line, prefix && begins); werr != nil {
				return spec.Errorf(spec.CodeInternal, "cannot write the log: %v", werr)
			}
		}

		begins = !errors.Is(err, bufio.ErrBufferFull)
		switch {
		case !begins:
		case errors.Is(err, io.EOF) || (err != nil && ctx.Err() != nil):
			return nil
		case errors.As(err, &remote):
			return remote
		case err != nil:
			return spec.Errorf(spec.CodeNoLeader, "lost the log stream of member %s: %v", member, err)
		}
	}
}

func (l *logWriter) line(member string, line []byte, prefix bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if prefix {
		if _, err := fmt.Fprintf(l.out, "[%s] ", member); err != nil {
			return err
		}
	}
	_, err := l.out.Write(line)
	return err
}
