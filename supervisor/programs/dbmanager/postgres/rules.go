package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/programs/dbmanager/manager"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/mountinfo"
)

// ruleInterval is how often a primary tests the login of its replicas.
const ruleInterval = 15 * time.Second

var errReadOnly = errors.New("the file is read-only")

// rulesFile returns the path and the text of pg_hba.conf.
func (m *member) rulesFile() (path, rules string, err error) {
	if path, err = manager.ReadText(m.Path("hba_file")); err != nil {
		return "", "", err
	}
	rules, err = manager.ReadText(path)
	return path, rules, err
}

func isWritable(path string) bool { return unix.Access(path, unix.W_OK) == nil }

// resolveReplaceable returns a file's path without links, or errReadOnly if the member cannot replace that file.
func resolveReplaceable(path string) (string, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}

	isMounted := slices.ContainsFunc(mountinfo.Parse(string(mounts)), func(mount mountinfo.Mount) bool { return mount.Point == path })
	if isMounted || !isWritable(path) || !isWritable(filepath.Dir(path)) {
		return "", errReadOnly
	}
	return path, nil
}

// putFirst makes a line the first of a configuration file, and reports whether that has changed the file.
func putFirst(path, line string) (changed bool, err error) {
	text, err := manager.ReadText(path)
	lines := strings.Split(text, "\n")
	if err != nil || lines[0] == line {
		return false, err
	}
	if path, err = resolveReplaceable(path); err != nil {
		return false, err
	}

	others := slices.DeleteFunc(lines, func(other string) bool { return other == line })
	return true, manager.WriteText(path, slices.Insert(others, 0, line)...)
}

// admitLocalAccount adds the rules that let localAccount log in, and reports whether it has. It runs only after a refused login,
// so most users' pg_hba.conf stays as it is. The rule must come first, and PostgreSQL 15 cannot include files.
func (m *member) admitLocalAccount(refusedUser string) (changed bool) {
	rules, rulesErr := manager.ReadText(m.Path("hba_file"))
	names, namesErr := manager.ReadText(m.Path("ident_file"))
	user, userErr := exec.Command("id", "-un").Output()                 // the name may come from NSS, which a static program cannot ask
	if errors.Join(rulesErr, namesErr, userErr) != nil || names == "" { // only a set with failover records both files
		return false // the existing rules may admit that role, and status reports the refusal otherwise
	}

	namesChanged, err := putFirst(names, fmt.Sprintf(`%s "%s" %[1]s`, localAccount, strings.TrimSpace(string(user))))
	if err != nil {
		return false
	}
	rulesChanged, err := putFirst(rules, localRule)
	if err != nil || !(namesChanged || rulesChanged) {
		return false
	}

	m.Say("the server refuses the login of %s, so supd has added a rule for %s to %s", refusedUser, localAccount, rules)
	m.Tolerate(m.reload(), "the new rule is not in effect yet")
	return true
}

// restoreRule adds the replicas' rule again if a user has removed it.
func (m *member) restoreRule() error {
	path, rules, err := m.rulesFile()
	if err != nil || admitsReplicas(rules) || !isWritable(path) {
		return nil // the status reports the missing replicas
	}

	m.NoteWeakened("pg_hba.conf")
	if err := manager.AppendDurably(path, "\n"+replicasRule+"\n"); err != nil {
		return err
	}
	return m.reload()
}

// raiseRule puts supd's rule for the replicas first if an earlier rule rejects them. The replicas that are connected would
// hide that until the next change of primary.
func (m *member) raiseRule(ctx context.Context) error {
	if !m.server.RuleChecked.Due(boottime.Now(), ruleInterval) {
		return nil
	}
	path, rules, err := m.rulesFile()
	if err != nil {
		return err
	}
	rule, isOwn := ruleToRaise(rules)
	if !isOwn || !m.rulesRejectReplicas(ctx) {
		return nil
	}

	changed, err := putFirst(path, rule)
	if err != nil {
		m.Warn("a rule in %s rejects the replicas, and the file is read-only. Make this line the first: %s", path, rule)
		return nil
	}
	if !changed {
		return nil
	}
	m.NoteWeakened("pg_hba.conf")
	return m.reload()
}

// rulesRejectReplicas tries both kinds of login that a replica needs.
func (m *member) rulesRejectReplicas(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, primaryLimit)
	defer cancel()
	config, err := primaryConfig(m.Call)
	if err != nil {
		return false
	}

	for _, replication := range []string{"false", "true"} {
		s, err := connectIn(ctx, config, replication)
		if err != nil {
			return isRejectedByRule(err)
		}
		s.Close()
	}
	return false
}
