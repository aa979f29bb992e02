package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// walkedSet is one example in the failover walk, with its writer and its books.
type walkedSet struct {
	*failoverWalk
	engine        *databaseEngine
	name, example string
	books         failoverBooks
	// usesService means that the writer connects through the example's service.
	usesService bool

	// writing is held during a write, and while the members are compared. It guards lastNumber and the contents of archive.
	writing    sync.Mutex
	lastNumber int
	// archive is nil for a set without one.
	archive *archiveBooks

	// failovers is at least the number of automatic failovers since the set was created. Each doubles the time until the next one.
	failovers int
	// unprotectedAt is when the status last showed that the set is not protected.
	unprotectedAt atomic.Int64
	// lastStatus holds the latest result of describeReplication.
	lastStatus atomic.Value
	// abort ends the set's part in the walk.
	abort context.CancelFunc
}

// sh runs a command on a host.
func (s *walkedSet) sh(ctx context.Context, host int, command string) error {
	var output strings.Builder
	process := s.lab.Command(host, "sh", "-c", command)
	process.Stdout, process.Stderr = &output, &output
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := process.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { killGroup(process) })()

	if err := process.Wait(); err != nil {
		err = fmt.Errorf("h%d# %s: %w: %s", host, command, err, strings.TrimSpace(output.String()))
		s.logf("%s: %v", s.name, err)
		return err
	}
	s.logf("%s: h%d# %s", s.name, host, command)
	return nil
}

// supctl runs commands on the console until one fails. SET stands for the set's name. A command that is refused is repeated for a while.
func (s *walkedSet) supctl(ctx context.Context, commands ...string) (err error) {
	for _, command := range commands {
		refusal := s.clock.await(ctx, 20*time.Second, func() error {
			err = s.sh(ctx, consoleHost, "supctl "+strings.ReplaceAll(command, "SET", s.name))
			if exitedWith(err, 4, 5) {
				pause(ctx, 2*time.Second)
				return err
			}
			return nil
		})
		if refusal != nil || err != nil {
			return err
		}
	}
	return nil
}

func killGroup(process *exec.Cmd) {
	_ = syscall.Kill(-process.Process.Pid, syscall.SIGKILL) // the group may have exited
}

func exitedWith(err error, statuses ...int) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && slices.Contains(statuses, exit.ExitCode())
}

// define writes the example to the console, with more arguments for the server, and applies it.
func (s *walkedSet) define(ctx context.Context, flags string, more ...string) error {
	return s.defineFrom(ctx, s.example, flags, more...)
}

// defineFrom is define for a variant of the example.
func (s *walkedSet) defineFrom(ctx context.Context, text, flags string, more ...string) error {
	file := "/root/" + s.name + ".hcl"
	if arguments := slices.Concat(s.engine.arguments, more); len(arguments) > 0 {
		list, err := json.Marshal(arguments)
		if err != nil {
			return err
		}
		text = strings.Replace(text, "    image =", "    args = "+string(list)+"\n    image =", 1)
	}

	if err := os.WriteFile(s.path(consoleHost, file), []byte(text), 0o644); err != nil {
		return err
	}
	return s.supctl(ctx, "apply -f "+file+" "+flags)
}

// create creates the set and its data.
func (s *walkedSet) create(ctx context.Context) error {
	if err := s.supctl(ctx, "secret create SET --from-literal password="+superuserPassword); err != nil {
		return err
	}
	if err := s.define(ctx, "--wait"); err != nil {
		return err
	}
	if err := s.sh(ctx, consoleHost, "sh /root/hosts/client.sh "+s.engine.name+" setup"); err != nil {
		return err
	}
	if s.usesService {
		if err := s.supctl(ctx, "apply -f /root/configs/examples/"+s.engine.name+"/service.hcl"); err != nil {
			return err
		}
	}

	primary, _, err := s.roles(ctx)
	if err != nil {
		return err
	}
	if command := s.engine.createAdministrator; command != nil {
		if err := s.exec(primary, command...); err != nil {
			return err
		}
	}
	_, err = s.query(ctx, primary.Spec.IP, s.engine.prepare)
	return err
}

// recreate deletes the set, and applies it again over its retained volumes.
func (s *walkedSet) recreate(ctx context.Context) error {
	if err := s.supctl(ctx, "delete sts SET --wait"); err != nil {
		return err
	}
	s.failovers = 0
	s.allowArchiveBreak()
	return s.define(ctx, "--wait")
}

// exec runs a program in a member.
func (s *walkedSet) exec(member spec.Member, command ...string) error {
	output, err := s.lab.Command(consoleHost, append([]string{"supctl", "exec", member.Metadata.Name, "--"}, command...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%q in %s: %w: %s", command, member.Metadata.Name, err, output)
	}
	return nil
}

func (s *walkedSet) status(ctx context.Context) (*spec.StatefulSetStatus, error) {
	set, _, err := client.Get[spec.StatefulSet](ctx, s.api, client.StatefulSets, spec.DefaultNS, s.name, client.ReadOptions{})
	if err != nil {
		return nil, err
	}
	return set.Status, nil
}

func (s *walkedSet) members(ctx context.Context) ([]spec.Member, error) {
	members, _, err := client.List[spec.Member](ctx, s.api, client.Members, client.ReadOptions{})
	return slices.DeleteFunc(members, func(m spec.Member) bool { return m.Spec.Set != s.name }), err
}

func (s *walkedSet) member(ctx context.Context, name string) (*spec.Member, error) {
	member, _, err := client.Get[spec.Member](ctx, s.api, client.Members, spec.DefaultNS, name, client.ReadOptions{})
	return member, err
}

// roles returns the primary and at least one other member.
func (s *walkedSet) roles(ctx context.Context) (primary spec.Member, replicas []spec.Member, err error) {
	status, statusErr := s.status(ctx)
	members, membersErr := s.members(ctx)
	if err := errors.Join(statusErr, membersErr); err != nil {
		return primary, nil, err
	}

	i := slices.IndexFunc(members, func(m spec.Member) bool { return m.Metadata.Name == status.Replication.Primary })
	if i < 0 || len(members) == 1 {
		return primary, nil, errors.New("the set has no primary, or no replica")
	}
	primary = members[i]
	return primary, slices.Delete(members, i, i+1), nil
}

// watch compares the status with the writer's experience, four times a second.
func (s *walkedSet) watch(ctx context.Context) {
	previous := ""
	for pause(ctx, 250*time.Millisecond) {
		status, err := s.status(ctx)
		description, protected, admitsOutage := fmt.Sprint(err), false, spec.CodeOf(err) == spec.CodeNotFound
		if err == nil {
			description = describeReplication(status.Replication)
			protected = status.Replication.Protection == "Protected"
			admitsOutage = s.admitsOutage(ctx, status)
		}

		if description != previous {
			s.logf("%s: status: %s", s.name, description)
			s.lastStatus.Store(description)
			previous = description
		}
		if !protected {
			s.unprotectedAt.Store(int64(s.clock.now()))
		}
		if err := s.books.recordStatus(s.clock.now(), protected, admitsOutage); err != nil {
			s.report(outageConcealed, err)
		}
	}
}

func describeReplication(r *spec.ReplicationStatus) string {
	writable := "unknown"
	if r.Writable != nil {
		writable = strconv.FormatBool(*r.Writable)
	}
	return fmt.Sprintf("term %d, primary %q on %q, %s, possible %v (%s), writable %s (%s)",
		r.Term, r.Primary, r.Node, r.Protection, r.Possible, r.Message, writable, r.WriteProblem)
}

// admitsOutage reports whether the status says that the set accepts no writes, and why.
func (s *walkedSet) admitsOutage(ctx context.Context, status *spec.StatefulSetStatus) bool {
	r := status.Replication
	switch {
	case status.Stopped != nil || status.Deleting:
		return true
	case r.Writable != nil:
		return !*r.Writable && r.WriteProblem != ""
	}

	// The node does not know, or runs a release without that field. A primary that refuses new sessions still serves the open ones.
	problems, err := s.api.Problems(ctx, spec.DefaultNS)
	return err == nil && slices.ContainsFunc(problems.Items, func(p api.Problem) bool {
		concernsSet := strings.HasPrefix(p.Object.Name, s.name) || slices.ContainsFunc(p.Members, func(m api.Ref) bool { return m.Name == r.Primary })
		refusesSessions := p.Reason == "SessionsRefused" && p.Object.Name == r.Primary
		return refusesSessions || (concernsSet && p.Severity == api.SeverityCritical)
	})
}

// settle waits until the set has healed itself, and then checks its data.
func (s *walkedSet) settle(ctx context.Context) {
	since := s.clock.now()
	err := s.clock.await(ctx, waittest.Patience, func() error {
		return errors.Join(s.releaseOldVolumes(ctx), s.checkHealthy(ctx), s.books.checkWriting(since))
	})
	if err != nil {
		s.report(notHealed, fmt.Errorf("%w\nThe last status was: %v", err, s.lastStatus.Load()))
		return
	}

	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.clock.await(ctx, time.Minute, func() error { return s.compareMembers(ctx) }); err != nil {
		s.report(membersDiffer, err)
		return
	}
	s.audit(ctx)
}

func (s *walkedSet) checkHealthy(ctx context.Context) error {
	status, err := s.status(ctx)
	if err != nil {
		return err
	}

	complete := status.Replicas == s.size && status.ReadyReplicas == s.size && status.UpdatedReplicas == s.size
	if !complete || len(status.WaitsFor) > 0 {
		return fmt.Errorf("%d of %d members are ready, and the set waits for %v", status.ReadyReplicas, status.Replicas, status.WaitsFor)
	}

	r := status.Replication
	streaming := xslices.Count(r.Replicas, func(replica spec.ReplicaStatus) bool { return replica.Streaming })
	if !r.Possible || streaming < s.size-1 || r.Requested {
		return errors.New(describeReplication(r))
	}
	return nil
}

// releaseOldVolumes deletes the directories that rebuilds, moves and restores leave behind. The next automatic rebuild waits for that.
func (s *walkedSet) releaseOldVolumes(ctx context.Context) error {
	volumes, _, err := client.List[spec.Volume](ctx, s.api, client.Volumes, client.ReadOptions{})
	for _, volume := range volumes {
		if name := volume.Metadata.Name; volume.Spec.Set == s.name && volume.Status.Phase == spec.VolumeAbandoned {
			err = errors.Join(err, s.sh(ctx, consoleHost, "supctl volume release "+name+" --now --confirm "+name))
		}
	}
	return err
}

// compareMembers returns an error unless all members print the same checksums.
func (s *walkedSet) compareMembers(ctx context.Context) error {
	primary, replicas, err := s.roles(ctx)
	if err != nil {
		return err
	}
	want, err := s.query(ctx, primary.Spec.IP, s.engine.checksum)
	if err != nil {
		return err
	}
	if !strings.Contains(strings.Join(want, "\n"), "shop") {
		return fmt.Errorf("the checksums of %s do not include the realistic database: %q", primary.Metadata.Name, want)
	}

	for _, replica := range replicas {
		got, err := s.query(ctx, replica.Spec.IP, s.engine.checksum)
		if err != nil {
			return err
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s has the checksums %q, but %s has %q", replica.Metadata.Name, linesNotIn(got, want), primary.Metadata.Name, linesNotIn(want, got))
		}
	}
	return nil
}

func linesNotIn(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
}

// audit checks that the primary has the acknowledged writes, and that the archive covers them.
func (s *walkedSet) audit(ctx context.Context) {
	var lines []string
	err := s.clock.await(ctx, time.Minute, func() error {
		primary, _, err := s.roles(ctx)
		if err == nil {
			lines, err = s.query(ctx, primary.Spec.IP, s.engine.numbers)
		}
		return err
	})
	if err != nil {
		s.report(notHealed, err)
		return
	}

	present := parseNumbers(lines)
	tolerated, err := s.books.audit(present)
	if err != nil {
		s.report(writesLost, err)
		return
	}
	s.logf("%s: all members agree and have %d numbers. %d were lost as the guarantees allow", s.name, len(present), tolerated)
	if s.archive != nil {
		s.auditArchive(ctx, present)
	}
}

func parseNumbers(lines []string) map[int]bool {
	numbers := map[int]bool{}
	for _, line := range lines {
		if number, err := strconv.Atoi(line); err == nil { // the other lines belong to Redis's protocol
			numbers[number] = true
		}
	}
	return numbers
}

// diagnosis returns what supd and the members say about the set.
func (s *walkedSet) diagnosis() string {
	const script = `exec 2>&1
		show() { echo; echo "# supctl $*"; timeout 20 supctl "$@"; }
		show get nodes; show get members -o wide; show status; show describe sts "$0"; show explain "$0"
		show events | grep -e '^#' -e "$0" -e node/ | tail -n 70
		for member in $(supctl get members -o "jsonpath={.items[?(@.spec.set==\"$0\")].metadata.name}"); do
			show explain "$member"; show logs "$member" --previous --tail 25; show logs "$member" --tail 50
			show logs "$member" -c hook-replication --tail 40
		done
		true`
	output, err := s.lab.Command(consoleHost, "sh", "-c", script, s.name).Output()
	if err != nil {
		return fmt.Sprintf("%s\nThe diagnosis failed: %v", output, err)
	}
	return string(output)
}
