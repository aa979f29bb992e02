package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"supd/configs/definition"
	"supd/configs/unit"
	"supd/supervisor/client"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/systemctl"
	"supd/supervisor/sys/xslices"
)

// findTarget finds the member that the command line names, and its definition.
func (m *unitMove) findTarget(ctx context.Context) (err error) {
	namespace := m.flags.namespace
	name, ordinal, _ := spec.SplitMember(m.flags.member)
	if m.flags.file != "" {
		if m.set, err = readSet(m.flags.file, namespace); err != nil {
			return usageError{err}
		}
		namespace, name, ordinal = m.set.Metadata.Namespace, m.set.Metadata.Name, firstOrdinal(m.set)
	}
	if m.Phase != "" && (namespace != m.Namespace || spec.MemberName(name, ordinal) != m.Member()) {
		return fmt.Errorf("it already belongs to member %s in namespace %s. To return it to systemd, run: %s", m.Member(), m.Namespace, m.command("--undo"))
	}
	m.Namespace, m.Set, m.Ordinal = namespace, name, ordinal

	switch stored, err := lookUp[spec.StatefulSet](ctx, m, client.StatefulSets, name); {
	case err != nil:
		return err
	case m.Phase == takeover.Imported && (stored == nil || nextOrdinal(stored) <= ordinal):
		return fmt.Errorf("it was imported as member %s, which has been removed since. Apply or scale the set again, or run: %s", m.Member(), m.command("--undo"))
	case m.flags.file == "" && stored == nil:
		return fmt.Errorf("statefulset %s does not exist in namespace %s. On the first host, run: %s", name, namespace, m.command("-f FILE"))
	case m.flags.file == "":
		m.set = stored
	case stored != nil && !m.Offered:
		join := spec.WithNamespace(m.command("--member "+spec.MemberName(name, nextOrdinal(stored))), namespace)
		return fmt.Errorf("statefulset %s already exists. If you have applied the definition by mistake, delete that set. "+
			"For a separate service, convert the unit with another --name. "+
			"To add this host's server to that set, run: %s", name, join)
	}

	// A volume that the interrupted import does not know would start empty.
	isImported := func(v spec.VolumeSpec, d *takeover.Dir) bool { return v.Name == d.Volume && v.MountPath == d.Path }
	if m.Phase == takeover.Importing && !slices.EqualFunc(m.set.Spec.Volumes, m.Dirs, isImported) {
		return fmt.Errorf("the definition's volumes have changed since the import began. First run: %s", m.command("--undo"))
	}
	return nil
}

// readSet reads the definition of a service's new set.
func readSet(path, namespace string) (*spec.StatefulSet, error) {
	sources, err := definition.Load([]string{path}, os.Stdin)
	if err != nil {
		return nil, err
	}
	objects, diagnostics := definition.Decode(sources)
	if definition.HasErrors(diagnostics) {
		return nil, errors.New(strings.Join(xslices.Map(diagnostics, definition.Diagnostic.String), "\n"))
	}

	var set *spec.StatefulSet
	if len(objects) == 1 {
		set, _ = objects[0].(*spec.StatefulSet)
	}
	if set == nil {
		return nil, fmt.Errorf("%s must define one statefulset and nothing else. Create it with supctl convert, and apply other objects separately", path)
	}
	if set.Spec.Replicas != nil {
		return nil, fmt.Errorf("%s specifies replicas, so applying it again could remove imported members. Remove that line", path)
	}

	set.Metadata.Namespace = cmp.Or(set.Metadata.Namespace, namespace)
	if namespace != spec.DefaultNS && namespace != set.Metadata.Namespace {
		return nil, fmt.Errorf("%s specifies the namespace %s. Omit --namespace", path, set.Metadata.Namespace)
	}
	return set, nil
}

// readUnit returns the files of a unit that has no record.
func (m *unitMove) readUnit(ctx context.Context) (string, error) {
	if _, err := os.Stat(m.BlockFile()); err == nil {
		return "", fmt.Errorf("it was moved without this command, and %s blocks it. Return its data, and then remove that file", m.BlockFile())
	}
	return systemctl.Run(ctx, "cat", m.Service())
}

// checkUnit converts this host's unit, and compares the result with the definition.
func (m *unitMove) checkUnit(ctx context.Context) error {
	text, err := m.readUnit(ctx)
	if err != nil {
		return err
	}
	paths := xslices.Map(m.set.Spec.Volumes, func(v spec.VolumeSpec) string { return v.MountPath })
	if slices.Contains(paths, "") {
		return errors.New("each volume needs a mount_path, which names the directory to import. Add other volumes after the import")
	}
	if len(paths) == 0 {
		paths = []string{unit.NoVolume}
	}

	options := unit.Options{Name: m.Unit, Volumes: paths, PrivateRuntime: len(m.set.Spec.Scratch) > 0}
	converted := convertLike(m.set, text, options)
	if converted.Set == nil {
		return errors.New(strings.Join(xslices.Map(converted.Findings, func(f unit.Finding) string { return f.Message }), "\n"))
	}
	for _, v := range converted.Set.Spec.Volumes {
		if !slices.Contains(paths, v.MountPath) {
			return fmt.Errorf("the unit keeps data in %s, for which the definition has no volume. Convert the unit again", v.MountPath)
		}
	}
	m.DynamicID, m.PrivateDirs = converted.DynamicID, converted.PrivateDirs
	return m.compareEither(ctx, converted.Set, text, options)
}

// compareEither also accepts a unit that matches if it is converted as release 0.9.0 did. The hosts that were imported
// then have the unit's stop timeout despite SendSIGKILL=no, so an equal unit on a further host would be refused.
func (m *unitMove) compareEither(ctx context.Context, converted *spec.StatefulSet, text string, options unit.Options) error {
	err := m.compare(ctx, converted)
	options.IgnoreSendSIGKILL = true
	if err != nil && m.compare(ctx, convertLike(m.set, text, options).Set) == nil {
		return nil
	}
	return err
}

// convertLike converts a unit as release 0.8.0 did if that explains the set's postStart hook. The unit of a further host
// would otherwise differ from the definition, and from the units that were imported earlier.
func convertLike(set *spec.StatefulSet, text string, options unit.Options) unit.Result {
	postStart := func(s *spec.StatefulSet) []string {
		if s == nil || len(s.Spec.Processes) == 0 {
			return nil
		}
		return s.Spec.Processes[0].Hooks[spec.HookPostStart].Command
	}

	current := unit.Convert(unit.File{Text: text}, nil, options)
	options.HookPrivilegedCommands = true
	if earlier := unit.Convert(unit.File{Text: text}, nil, options); slices.Equal(postStart(earlier.Set), postStart(set)) {
		return earlier
	}
	return current
}

// compare refuses a further host's unit unless it matches the definition, or the unit of an earlier host. In the latter
// case, the differences are the user's own changes to the definition.
func (m *unitMove) compare(ctx context.Context, converted *spec.StatefulSet) error {
	own, ownErr := describeProcesses(converted)
	defined, definedErr := describeProcesses(m.set)
	labels, err := m.otherLabels(ctx)
	if err := errors.Join(ownErr, definedErr, err); err != nil {
		return err
	}
	m.Digest = fmt.Sprintf("%.6x", sha256.Sum256(own))

	_, difference, _ := strings.Cut(string(diff.Diff("statefulset "+m.Set, defined, m.Service()+" on "+m.node, own)), "\n")
	switch {
	case difference == "":
	case m.flags.file != "", m.Replaces: // the digest of a replaced host's unit is lost with its node
		fmt.Fprintf(m.stderr, "warning: the member will follow the definition, which differs from the unit:\n%s", difference)
	case !slices.ContainsFunc(labels, func(l importLabel) bool { return l.digest == m.Digest }):
		return fmt.Errorf("this host's unit differs from the set's definition:\n%sMake the units equal, and keep each host's own values in an EnvironmentFile. "+
			"If that changes the first host's unit, convert it again and apply the result", difference)
	}
	return nil
}

// describeProcesses returns the parts of a definition that come from a unit's directives, with their defaults.
func describeProcesses(set *spec.StatefulSet) ([]byte, error) {
	full := spec.StatefulSet{Metadata: set.Metadata, Spec: set.Spec.Clone()}
	spec.Default(&full)
	full.Spec.Processes[0].Name = "main" // it follows the set's name
	return definition.EncodeYAML(spec.Template{Init: full.Spec.Init, Processes: full.Spec.Processes, Scratch: full.Spec.Scratch})
}
