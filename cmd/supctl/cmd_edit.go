package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) editCommand() *cobra.Command {
	var yes bool
	w := waitFlags{timeout: rolloutTimeout}
	cmd := alsoKindAndName(&cobra.Command{
		Use:   "edit [KIND] NAME",
		Short: "Edit a definition, review the plan and apply it",
		Long: `Open the current definition of a set, service, Program or namespace in an editor. The
definition is in HCL, or in YAML with -o yaml. The editor is $KUBE_EDITOR, $VISUAL, $EDITOR
or vi, in that order.

When you close the editor, supctl shows the plan and asks for confirmation. The change is
refused if the object was modified in the meantime. If your edits are not applied, they are
saved to a file. Your own definition files are not updated, so applying them again reverts the
change.

Exit status: 0 applied or unchanged, 1 the editor failed, 2 invalid definition, 3 not found,
4 refused or not confirmed, 5 no leader, 6 timed out.`,
		Example:     "  supctl edit sts web\n  supctl edit service web -o yaml",
		Annotations: map[string]string{outputs: "hcl yaml", writes: "yes"},
		RunE: a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
			k, name, err := parseTargetOr(args[0], "statefulset")
			switch {
			case err != nil:
				return err
			case defined[k.resource] == "":
				return noDefinition(k)
			case !yes && !a.canAsk():
				return spec.Errorf(spec.CodeRefused,
					"cannot edit %s %s without confirmation, and standard input is not a terminal. Pass --yes to skip the prompt",
					k.word, name)
			}
			return a.withClient(func(c *client.Client) error { return a.edit(cmd.Context(), c, target{k, a.namespace, name}, yes, w) })
		}),
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "apply the change without asking for confirmation")
	a.confirmFlag(cmd)
	w.add(cmd, "the set is available")
	return cmd
}

func (a *app) edit(ctx context.Context, c *client.Client, t target, yes bool, w waitFlags) error {
	raw, _, err := c.GetRaw(ctx, t.kind.resource, t.namespace, t.name, client.ReadOptions{Consistent: true})
	if err != nil {
		return err
	}
	form := cmp.Or(a.output, "hcl")
	a.output = "" // always print the plan as text
	before, err := definitionIn(form, t.kind, raw)
	if err != nil {
		return err
	}
	meta, err := metaOf(raw)
	if err != nil {
		return err
	}

	f, err := os.CreateTemp("", "supctl-edit-*."+form)
	if err != nil {
		return fmt.Errorf("cannot create a temporary file: %w", err)
	}
	_, err = f.WriteString(before)
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("cannot write the temporary file: %w", err), os.Remove(f.Name()))
	}

	err = a.runEditor(ctx, f.Name())
	after, readErr := os.ReadFile(f.Name())
	if readErr != nil {
		return errors.Join(err, fmt.Errorf("cannot read the edited file: %w", readErr))
	}
	if string(after) == before || strings.TrimSpace(string(after)) == "" {
		a.printf("%s unchanged\n", t)
		return errors.Join(err, os.Remove(f.Name()))
	}

	// The write fails if the object has changed since it was read. After any failure, the file is kept.
	a.ifVersion = meta.ResourceVersion
	var done []applied
	if err == nil {
		done, err = a.applyEdited(ctx, c, t, f.Name(), yes)
	}
	if err != nil {
		a.notef("Your changes are saved. To apply them later, run: supctl apply -f %s", f.Name())
		return err
	}

	a.printf("%s %s\n", t, done[0].result.Result)
	if err := os.Remove(f.Name()); err != nil || !w.wait {
		return err
	}
	return a.followApplied(ctx, c, done, w.timeout)
}

// runEditor runs the user's editor, which may be a shell command line.
func (a *app) runEditor(ctx context.Context, file string) error {
	editor := cmp.Or(os.Getenv("KUBE_EDITOR"), os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", "exec "+editor+` "$1"`, "sh", file)
	cmd.Stdin = a.stdin
	cmd.Stdout = a.stdout
	cmd.Stderr = a.stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("editor %q failed: %w. To use a different editor, set $EDITOR", editor, err)
	}
	return nil
}

// applyEdited shows the diff and the plan for an edited file, asks for confirmation unless yes is set, and applies it.
func (a *app) applyEdited(ctx context.Context, c *client.Client, t target, file string, yes bool) ([]applied, error) {
	defs, err := a.load([]string{file})
	if err != nil {
		return nil, err
	}
	m, word := metaPtr(defs[0].Object)
	sameObject := word == t.kind.word && m.Name == t.name && cmp.Or(m.Namespace, t.namespace) == t.namespace
	if len(defs) > 1 || !sameObject {
		return nil, usagef("cannot edit %s: the edited file defines a different object", t)
	}

	planned, err := a.send(ctx, c, defs, sendPlan)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(a.printDiff(ctx, c, planned[0]), a.printPlan(planned[0])); err != nil {
		return nil, err
	}

	if !yes {
		answer, err := a.ask("Apply " + file + "? [y/N] ")
		if err != nil {
			return nil, err
		}
		if !strings.EqualFold(answer, "y") && !strings.EqualFold(answer, "yes") {
			return nil, spec.Errorf(spec.CodeRefused, "edit canceled: %s was not changed", t)
		}
	}
	return a.send(ctx, c, defs, sendWrite)
}

func noDefinition(k kindOf) error {
	return usagef("%s have no definition. Only statefulsets, services, programs, webhooks and namespaces are created from definitions", k.resource)
}

// definitionIn writes an object as the file that would define it. form is "hcl" or "yaml".
func definitionIn(form string, k kindOf, raw []byte) (string, error) {
	if form == "yaml" {
		return definitionText(raw)
	}
	o := reflect.New(objectTypes[k.resource]).Interface()
	if err := decodeObject(raw, o); err != nil {
		return "", err
	}
	text, err := definition.EncodeHCL(o)
	return string(text), err
}
