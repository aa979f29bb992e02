package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"supd/configs/contexts"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/manpage"
)

// Exit statuses. The help of each command lists the ones that it uses.
const (
	exitOK       = 0
	exitFailed   = 1
	exitUsage    = 2
	exitNotFound = 3
	exitRefused  = 4
	exitNoLeader = 5
	exitTimeout  = 6
)

// exitStatus is the only place that maps an error code to an exit status.
func exitStatus(err error) int {
	if err == nil {
		return exitOK
	}
	if errors.Is(err, context.Canceled) {
		return exitInterrupted
	}
	switch spec.CodeOf(err) {
	case spec.CodeInvalid:
		return exitUsage
	case spec.CodeNotFound:
		return exitNotFound
	case spec.CodeRefused, spec.CodeConflict:
		return exitRefused
	case spec.CodeNoLeader:
		return exitNoLeader
	case spec.CodeTimeout:
		return exitTimeout
	case spec.CodeInternal:
		return exitFailed
	}
	return exitFailed
}

// defaultAddr is where supd listens by default.
const defaultAddr = "unix:///run/supd/supd.sock"

// app holds the state of one supctl invocation.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	now            func() time.Time
	reading        *atomic.Bool // see awaitInput; nil outside runUntil
	listing        listing

	getenv    func(string) string // see env
	flags     contexts.Context    // --addr and the credential flags
	context   string
	connected *connection // see connection

	vars, varFiles []string

	namespace, output, reason  string
	namespaceGiven             bool
	requestTimeout             time.Duration
	ifVersion                  uint64
	createOnly, forceConflicts bool
	imageMode                  string // --images
	restoreActions             map[*spec.StatefulSet]spec.RestoreAction
	confirmed                  []string // the names in --confirm, for the commands that have confirmFlag
	onlySets, recursive        bool
	unusableSecrets            []spec.Meta       // the Secret documents that were skipped because of their values
	withSecrets                bool              // the command reads the Secret documents in its files
	setMemoryLimit             func(int64) int64 // nil if supctl is not the whole process, as in tests
	inputSize                  int               // total size of the definition files, in bytes
	onlySetsHelps              bool              // --only-sets would avoid some of the definition errors
	stored                     []string          // the objects that apply has created or changed
	warned                     map[string]bool   // warnings that were already printed
	started                    bool              // the command's own code has run, so its errors are not usage errors
	unwritten                  error             // the first error from writing to standard output
}

// run runs supctl and returns its exit status.
func run(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr, now: time.Now, getenv: os.Getenv, setMemoryLimit: debug.SetMemoryLimit}
	return a.runUntil(signals, cleanupTimeout, args)
}

// execute runs the command that args name.
func (a *app) execute(ctx context.Context, args []string) error {
	root := a.root()
	root.SetArgs(args)
	if err := a.addCompletions(root); err != nil {
		return err
	}
	cmd, err := root.ExecuteContextC(ctx)
	if errors.Is(err, errNoKind) {
		return a.withKindAdvice(ctx, cmd, args, err)
	}
	if err != nil && spec.CodeOf(err) == spec.CodeNotFound {
		return a.withNearNames(ctx, cmd, err)
	}
	a.adviseAddress(err)
	return err
}

func (a *app) run(ctx context.Context, args []string) int {
	err := a.execute(ctx, args)
	if werr := a.written(); werr != nil && (err == nil || !a.started) {
		err = werr
	}
	if err == nil {
		return exitOK
	}

	if end, ok := errors.AsType[*commandEnd](err); ok {
		if end.text != "" {
			a.notef("%s", end.text)
		}
		return end.status
	}

	var e *spec.Error
	if !a.started && !errors.As(err, &e) {
		err = spec.Errorf(spec.CodeInvalid, "%v (see supctl --help)", err)
	}
	a.notef("supctl: %s", err)
	return exitStatus(err)
}

func usagef(format string, args ...any) error { return spec.Errorf(spec.CodeInvalid, format, args...) }

func (a *app) root() *cobra.Command {
	var version bool
	root := &cobra.Command{
		Use:   "supctl",
		Short: "Control supd, a StatefulSet for bare metal",
		Long: `supctl controls a supd cluster through the API of any of its nodes.

It connects to the address in --addr, SUPCTL_ADDR or a context (see supctl config --help), and
by default to the local socket ` + strings.TrimPrefix(defaultAddr, "unix://") + `. On the socket, you are identified by your
Unix user. An https:// address requires an account's token or certificate (see supctl auth --help).

You can write a kind of object in its singular, plural or short form: statefulset (sts),
member (m, pod), volume (vol, pvc), service (svc), program (prog), secret, webhook, revision (rev),
node (no), namespace (ns) and event (ev). A StatefulSet is called a set for short.

Besides the commands below, the shortcuts ps, create, cordon, drain and uncordon are available.

Exit status:
  0    success
  1    failure
  2    usage error or invalid definition
  3    not found
  4    refused, or a conflict
  5    no leader, or the daemon is unreachable
  6    timed out (see --timeout)
  130  interrupted while waiting`,
		Example: `  supctl apply -f web.hcl --wait
  supctl status
  supctl logs web-0 -f`,
		SilenceErrors: true, SilenceUsage: true,
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !version {
				return cmd.Help()
			}
			a.printf("supctl %s\n", build.Words())
			return nil
		},
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			a.namespaceGiven = cmd.Flags().Changed("namespace")
			return a.checkGlobals(cmd)
		},
	}
	root.SetIn(a.stdin)
	root.SetOut(output{a})
	root.SetErr(a.stderr)
	root.SetFlagErrorFunc(flagError)
	root.Flags().BoolVarP(&version, "version", "v", false, "show the version of supctl")
	f := root.PersistentFlags()
	f.StringVar(&a.context, "context", "", "name of the context to use (default $SUPCTL_CONTEXT, then the current context)")
	f.StringVar(&a.flags.Addr, "addr", "",
		"daemon address, unix:///PATH or https://HOST[:PORT] (port "+defaultPort+" if omitted), "+
			"or a comma-separated list to try in order (default $SUPCTL_ADDR, then the context's, then "+defaultAddr+")")
	f.StringVar(&a.flags.TokenFile, "token-file", "",
		"file that contains an account token, for https:// (default: the token in $SUPCTL_TOKEN, then $SUPCTL_TOKEN_FILE)")
	f.StringVar(&a.flags.CA, "ca", "", "the cluster's CA certificate file, for https:// without a token (default $SUPCTL_CA)")
	f.StringVar(&a.flags.Cert, "cert", "", "account certificate file, for https:// (default $SUPCTL_CERT)")
	f.StringVar(&a.flags.Key, "key", "", "private key file for --cert (default $SUPCTL_KEY)")
	f.StringVarP(&a.namespace, "namespace", "n", spec.DefaultNS,
		"namespace to use. If your context has a namespace, or your account is limited to one, that namespace is the default")
	f.StringVarP(&a.output, "output", "o", "", "output format, such as json or yaml, for commands that support several")
	f.Var(durationValue(&a.requestTimeout, 5*time.Second), "request-timeout", "timeout for a single request, including retries of a write while there is no leader")
	f.StringVar(&a.reason, "reason", "", "reason to record in the event, for commands that make a change")
	f.Uint64Var(&a.ifVersion, "if-version", 0, "change the object only if it still has this resourceVersion, for commands that change one object")
	a.addCommands(root)
	return root
}

// addCommands adds all commands to root, in the groups that supctl --help shows.
func (a *app) addCommands(root *cobra.Command) {
	addGroup := func(id, title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: id, Title: title})
		for _, c := range commands {
			c.GroupID = id
		}
		root.AddCommand(commands...)
	}

	addGroup("deploy", "Deploy and change definitions:",
		a.applyCommand(), a.planCommand(), a.diffCommand(), a.validateCommand(), a.editCommand(),
		a.deleteCommand(), a.undeleteCommand(), a.convertCommand(), a.schemaCommand(), a.imagesCommand(), a.secretCommand(), a.tlsCommand(), a.createCommand())
	addGroup("inspect", "Inspect and troubleshoot:",
		a.statusCommand(), a.getCommand(), a.psCommand(), a.describeCommand(), a.explainCommand(), a.eventsCommand(),
		a.logsCommand(), a.topCommand(), a.uiCommand(), a.webhookCommand(), a.execCommand(), a.cpCommand())
	addGroup("operate", "Operate sets, members and volumes:",
		a.scaleCommand(), a.confirmMembersCommand(), a.rolloutCommand(), a.restartCommand(), a.reloadCommand(), a.startCommand(), a.stopCommand(),
		a.moveCommand(), a.rebuildCommand(), a.switchoverCommand(), a.failoverCommand(), a.upgradeDatabaseCommand(),
		a.backupCommand(), a.archiveRestoreCommand(), a.archiveCommand(), a.waitCommand(), a.labelCommand(), a.volumeCommand())
	addGroup("administer", "Manage nodes, the cluster and access:",
		append(a.cordonCommands(), a.waitingDrainCommand(), a.nodeCommand(), a.clusterCommand(), a.authCommand(), a.configCommand())...)

	hideFromHelp(root, "ps", "create", "cordon", "drain", "uncordon")
	root.AddCommand(a.versionCommand(), manpage.Page{Section: 1, Version: build.Version(), SeeAlso: []string{"supd(8)"}}.Command())
	root.InitDefaultCompletionCmd()
	if c, _, err := root.Find([]string{"completion"}); err == nil {
		group(c) // by default, cobra prints the help and succeeds for an unknown shell
		c.Example = "  source <(supctl completion bash)"
		for _, shell := range c.Commands() {
			shell.Example = "  supctl completion " + shell.Name() + " > supctl-completion." + shell.Name()
		}
	}
}

// hideFromHelp leaves commands that repeat others out of the main help. They stay in the completions and the reference.
func hideFromHelp(root *cobra.Command, names ...string) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		for _, c := range root.Commands() {
			if cmd == root && slices.Contains(names, c.Name()) {
				c.Hidden = true
				defer func() { c.Hidden = false }()
			}
		}
		help(cmd, args)
	})
}

// These annotations declare which global flags a command accepts.
const (
	outputs   = "outputs"   // the formats that -o accepts, separated by spaces
	writes    = "writes"    // accepts --reason
	versioned = "versioned" // accepts --if-version
)

func (a *app) checkGlobals(cmd *cobra.Command) error {
	if cmd.Flags().Changed("output") && !a.outputKnown(strings.Fields(cmd.Annotations[outputs])) {
		if cmd.Annotations[outputs] == "" {
			return usagef("%s does not accept -o", cmd.CommandPath())
		}
		return usagef("unknown output format %q. %s supports: %s", a.output, cmd.CommandPath(), strings.ReplaceAll(cmd.Annotations[outputs], " ", ", "))
	}
	if cmd.Flags().Changed("reason") && cmd.Annotations[writes] == "" {
		return usagef("%s does not accept --reason", cmd.CommandPath())
	}
	if cmd.Flags().Changed("if-version") && (cmd.Annotations[versioned] == "" || (a.ifVersion == 0 && cmd.Name() != "apply")) {
		return usagef("%s does not accept --if-version %d", cmd.CommandPath(), a.ifVersion)
	}
	if cmd.Flags().Changed("context") && a.context == "" { // an unset variable in a script must not select the current context
		return usagef("--context must not be empty")
	}
	if len(a.vars)+len(a.varFiles) > 0 && !cmd.Flags().Changed("filename") {
		return usagef("--var and --var-file require -f")
	}
	if a.requestTimeout <= 0 {
		return usagef("--request-timeout must be greater than 0")
	}
	return nil
}

func (a *app) outputKnown(forms []string) bool {
	form, _, isPath := strings.Cut(a.output, "=")
	if isPath != (form == "jsonpath" || form+"=" == customColumns) {
		return false
	}
	return slices.Contains(forms, form)
}

// do wraps a command's own code. Errors from that code are not treated as usage errors.
func (a *app) do(f func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		a.started = true
		a.useDefaultNamespace(cmd)
		return hintsIn(a.namespace, f(cmd, args))
	}
}

// doWithWait is do for a command with --wait and --timeout, which it checks first.
func (a *app) doWithWait(w *waitFlags, f func(cmd *cobra.Command, args []string) error) func(*cobra.Command, []string) error {
	return a.do(func(cmd *cobra.Command, args []string) error {
		if err := w.check(cmd); err != nil {
			return err
		}
		return f(cmd, args)
	})
}

// doOnNode is doWithClient for a command whose argument names a node. It checks the name before it connects.
func (a *app) doOnNode(f func(cmd *cobra.Command, c *client.Client, name string) error) func(*cobra.Command, []string) error {
	return a.do(func(cmd *cobra.Command, args []string) error {
		return a.onNamed(nodeKind, args[0], func(c *client.Client, name string) error { return f(cmd, c, name) })
	})
}

// doWithClient is do for a command that connects to the daemon before it does anything else.
func (a *app) doWithClient(f func(cmd *cobra.Command, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return a.do(func(cmd *cobra.Command, args []string) error {
		return a.withClient(func(c *client.Client) error { return f(cmd, c, args) })
	})
}

// warnOnce prints a warning, unless it was already printed.
func (a *app) warnOnce(text string) { a.noteOnce("warning: " + text) }

// noteOnce prints a line on standard error, unless it was already printed.
func (a *app) noteOnce(line string) {
	if a.warned == nil {
		a.warned = map[string]bool{}
	}
	if !a.warned[line] {
		a.warned[line] = true
		a.notef("%s", line)
	}
}

// warningsOnce prints those warnings of a response that were not printed yet, for example after a dry run.
func (a *app) warningsOnce(res client.Written) {
	for _, w := range res.Warnings {
		a.warnOnce(w)
	}
	a.printRisks(res.Risks)
}

func (a *app) writeOptions() client.WriteOptions {
	return client.WriteOptions{IfVersion: a.ifVersion, Reason: a.reason, Confirm: a.confirmed}
}

// dryRunOptions is writeOptions for a request that may be a dry run.
func (a *app) dryRunOptions(dryRun bool) client.WriteOptions {
	o := a.writeOptions()
	o.DryRun = dryRun
	return o
}

// hintsIn adds -n to the commands that an error suggests. Agents and older daemons send them without it.
func hintsIn(ns string, err error) error {
	if e, ok := errors.AsType[*spec.Error](err); ok {
		e.Message = spec.HintsIn(ns, e.Message)
	}
	return err
}
