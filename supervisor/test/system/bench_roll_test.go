package system

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
)

// BenchmarkRoll restarts 100 ordered members on three nodes, with maxUnavailable 1 and 10. In alternation, it runs the program without a
// supervisor: it starts batches of the same size with fork and exec, waits until they are ready, and stops them. The difference is supd's
// cost per member. The build in SUPD_BENCH_BESIDE, if set, is measured too. The program reports readiness with sd_notify as soon as it
// runs. Without a readiness signal, supd would wait a second after each member for safety.
func BenchmarkRoll(b *testing.B) {
	const members, rounds = 100, 3
	exe := filepath.Join(b.TempDir(), "ready")
	if out, err := exec.Command("go", "build", "-o", exe, "./testdata/ready").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	s := set(members)
	s.Spec.Volumes, s.Spec.PodManagementPolicy = nil, spec.Parallel
	s.Spec.Processes[0].Command = []string{exe}
	s.Spec.Processes[0].Readiness = &spec.Probe{Notify: true}
	spec.Default(s)
	names, clusters := []string{"supd"}, []*cluster{startCluster(b, 3)}
	if dir := beside(); dir != "" {
		names, clusters = append(names, "beside"), append(clusters, startClusterOf(b, dir, 3))
	}
	for _, c := range clusters {
		c.rolls(b, s, nil)
	}
	for _, at := range []int{1, 10} {
		b.Run(fmt.Sprintf("maxUnavailable=%d", at), func(b *testing.B) {
			s.Spec.PodManagementPolicy = spec.OrderedReady
			s.Spec.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{MaxUnavailable: spec.IntOrString(strconv.Itoa(at))}
			own, each := benchtest.Series{Name: "unsupervised"}, make([]benchtest.Series, len(clusters))
			for i, c := range clusters {
				each[i].Name = names[i]
				c.rolls(b, s, nil)
			}
			for range rounds {
				own.Values = append(own.Values, ms(alone(b, exe, at, members))/members)
				for i, c := range clusters {
					each[i].Values = append(each[i].Values, ms(c.rolls(b, s, c.restart(b, s)))/members)
				}
			}
			benchtest.Compare(b, fmt.Sprintf("Rolling restart of %d members on 3 nodes (%d at a time)", members, at), "ms per member", each[0].Values, append(each[1:], own)...)
		})
	}
}

// restart returns a function that requests the restart of a set.
func (c *cluster) restart(b *testing.B, s *spec.StatefulSet) func() error {
	return func() error {
		_, err := c.apis[0].RestartSet(b.Context(), spec.DefaultNS, s.Metadata.Name, client.RestartRequest{}, client.WriteOptions{})
		return err
	}
}

// rolls applies a set, calls begin (unless it is nil) to start a rollout, and returns how long the rollout took.
func (c *cluster) rolls(b *testing.B, s *spec.StatefulSet, begin func() error) time.Duration {
	b.Helper()
	written, _, err := c.apis[0].PutStatefulSet(b.Context(), s, client.WriteOptions{})
	if err != nil {
		b.Fatal(err)
	}
	w, err := c.apis[0].Watch(b.Context(), client.StatefulSets, s.Metadata.Name, 0, client.ReadOptions{Namespace: spec.DefaultNS})
	if err != nil {
		b.Fatal(err)
	}
	defer w.Close()
	began, rolling := time.Now(), begin == nil
	if begin != nil {
		if err := begin(); err != nil {
			b.Fatal(err)
		}
	}
	for {
		ev, err := w.Next()
		if err != nil {
			b.Fatal(err)
		}
		if len(ev.Object) == 0 { // a bookmark
			continue
		}
		var now spec.StatefulSet
		if err := json.Unmarshal(ev.Object, &now); err != nil {
			b.Fatal(err)
		}
		if now.Metadata.Generation < written.Metadata.Generation {
			continue
		}
		going := isTrue(&now, spec.ConditionProgressing)
		if rolling = rolling || going; rolling && !going && now.Status.ReadyReplicas == *s.Spec.Replicas {
			return time.Since(began)
		}
	}
}

func isTrue(s *spec.StatefulSet, kind string) bool {
	for _, c := range s.Status.Conditions {
		if c.Type == kind {
			return c.Status == "True"
		}
	}
	return false
}

// alone runs a program the given number of times without a supervisor, in batches, and returns how long that took.
func alone(b *testing.B, exe string, batch, times int) time.Duration {
	b.Helper()
	socket := filepath.Join(b.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	began := time.Now()
	for range times / batch {
		var cmds []*exec.Cmd
		for range batch {
			cmd := exec.Command(exe)
			cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
			if err := cmd.Start(); err != nil {
				b.Fatal(err)
			}
			cmds = append(cmds, cmd)
		}
		word := make([]byte, 64)
		for range cmds {
			if n, err := l.Read(word); err != nil || !strings.HasPrefix(string(word[:n]), "READY=1") {
				b.Fatalf("got the notification %q (error %v), want READY=1", word[:n], err)
			}
		}
		for _, cmd := range cmds {
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				b.Fatal(err)
			}
		}
		for _, cmd := range cmds {
			if err := cmd.Wait(); err != nil {
				b.Fatal(err)
			}
		}
	}
	return time.Since(began)
}
