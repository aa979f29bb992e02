package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/spec"
	"supd/supervisor/test/labtest"
)

// contender is a supervisor that is prepared to run many copies of its witness's program. It is stopped when the benchmark ends.
type contender struct {
	witness      witness
	start        func() // starts the members, and need not wait until they run
	supd, keeper int    // pids, or 0 for another supervisor
}

// parallelSet returns a set without volumes whose members all start in parallel.
func parallelSet(members int, program string) *spec.StatefulSet {
	s := set(members)
	s.Spec.PodManagementPolicy, s.Spec.Volumes, s.Spec.Processes[0].Command = spec.Parallel, nil, []string{program}
	return s
}

func underSupd(b *testing.B, members int) contender {
	return underCluster(b, startCluster(b, 1), members, false)
}

func underSupdWithPool(b *testing.B, members int) contender {
	return underCluster(b, startPool(b, 1), members, false)
}

func underSupdWithMounts(b *testing.B, members int) contender {
	return underCluster(b, startPool(b, 1), members, true)
}

// underCluster runs the members on the first node of c. With mounts, each has a mounted volume. The annotations are set to true.
func underCluster(b *testing.B, c *cluster, members int, mounts bool, annotations ...string) contender {
	w := newWitness(b, "/", b.TempDir())
	s := parallelSet(members, w.program)
	s.Metadata.Annotations = map[string]string{}
	for _, name := range annotations {
		s.Metadata.Annotations[name] = "true"
	}
	if mounts {
		s.Spec.Volumes = []spec.VolumeSpec{{Name: "data", MountPath: b.TempDir()}}
	}
	return contender{witness: w, supd: c.pid(b, 1, "supd.pid"), keeper: c.pid(b, 1, "keeper.pid"), start: func() {
		if _, _, err := c.apis[0].PutStatefulSet(b.Context(), s, client.WriteOptions{}); err != nil {
			b.Fatal(err)
		}
	}}
}

func underNothing(b *testing.B, members int) contender { return underFloor(b, members) }

// underKernel is the baseline that also creates a cgroup, namespaces and files for each process.
func underKernel(b *testing.B, members int) contender {
	tree, err := cgroup.Open(fmt.Sprintf("floor-%d", os.Getpid()), "")
	if err != nil {
		b.Skipf("NOT measured: it needs root and cgroups: %v", err)
	}
	b.Cleanup(func() {
		if err := errors.Join(cgroup.WaitEmpty(tree.Root), cgroup.Remove(tree.Root)); err != nil {
			b.Error(err)
		}
	})
	return underFloor(b, members, tree.Root, b.TempDir())
}

func underFloor(b *testing.B, members int, args ...string) contender {
	w := newWitness(b, "/", b.TempDir())
	return underCommand(b, w, buildFloor(b, "floor"), append([]string{strconv.Itoa(members), w.program}, args...)...)
}

// buildFloor builds a program of testdata, and returns its path.
func buildFloor(b *testing.B, name string) string {
	floor := filepath.Join(b.TempDir(), name)
	if out, err := exec.Command("go", "build", "-o", floor, "./testdata/"+name).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return floor
}

func underRunit(b *testing.B, members int) contender {
	w := newWitness(b, "/", b.TempDir())
	return underCommand(b, w, "runsvdir", serviceDirs(b, w, members))
}

func underS6(b *testing.B, members int) contender {
	w := newWitness(b, "/", b.TempDir())
	return underCommand(b, w, "s6-svscan", "-c", strconv.Itoa(2*members), serviceDirs(b, w, members))
}

// serviceDirs creates services whose run file is the program itself, because a shell wrapper would slow down runit and s6.
func serviceDirs(b *testing.B, w witness, members int) string {
	dir := b.TempDir()
	for i := range members {
		service := filepath.Join(dir, strconv.Itoa(i))
		if err := errors.Join(os.Mkdir(service, 0o755), os.Symlink(w.program, filepath.Join(service, "run"))); err != nil {
			b.Fatal(err)
		}
	}
	return dir
}

// underCommand runs a supervisor as the first process of a pid namespace, so that all its children die with it.
func underCommand(b *testing.B, w witness, name string, args ...string) contender {
	cmd := exec.Command(name, args...)
	if cmd.Err != nil || os.Geteuid() != 0 {
		b.Skipf("NOT measured: it needs root and %s (Debian: apt-get install runit s6)", name)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Setsid: true}
	return contender{witness: w, start: func() {
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			if err := cmd.Process.Kill(); err != nil {
				b.Error(err)
			}
			_ = cmd.Wait() // "signal: killed"
		})
	}}
}

// underSystemd defines the members as instances of one template unit on a lab host, and starts them through one target.
func underSystemd(b *testing.B, members int) contender {
	l := labtest.New(b, "systemd")
	if err := l.Do("boot", "1"); err != nil {
		b.Fatal(err)
	}
	pid, err := os.ReadFile(filepath.Join(l.Host(1), "pid"))
	if err != nil {
		b.Fatal(err)
	}
	root := filepath.Join("/proc", strings.TrimSpace(string(pid)), "root")
	w, target := newWitness(b, root, "/run"), []byte("[Unit]\n")
	for i := range members {
		target = fmt.Appendf(target, "Wants=member@%d.service\n", i)
	}
	code, err := os.ReadFile(w.program)
	err = errors.Join(err, os.WriteFile(root+"/run/member", code, 0o755), os.WriteFile(root+"/run/systemd/system/members.target", target, 0o644),
		os.WriteFile(root+"/run/systemd/system/member@.service", []byte("[Service]\nExecStart=/run/member\nRestart=always\nRestartSec=0\n"), 0o644))
	if err != nil {
		b.Fatal(err)
	}
	return contender{witness: w, start: func() {
		if err := l.Do("run", "1", "systemctl", "start", "--no-block", "members.target"); err != nil {
			b.Fatal(err)
		}
	}}
}
