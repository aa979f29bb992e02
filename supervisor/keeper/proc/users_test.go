package proc

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// twoDirs returns two directories of the same name, each with the file data/table.
func twoDirs(t *testing.T) (used, unused string) {
	t.Helper()
	used, unused = filepath.Join(t.TempDir(), "a b", "data-db-0.1"), filepath.Join(t.TempDir(), "data-db-0.1")
	for _, dir := range []string{used, unused} {
		if err := os.MkdirAll(dir+"/data", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(dir+"/data/table", []byte("row"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return used, unused
}

func wantOnlyUser(t *testing.T, used, unused string, pid int, use string) {
	t.Helper()
	users, err := DirUsers([]string{used, unused})
	if got := users[used]; err != nil || len(users) != 1 || got.PID != pid || !strings.Contains(got.Use, use) {
		t.Errorf("got users %v and error %v, want only PID %d with %q for %s", users, err, pid, use, used)
	}
	if users, err := DirUsers([]string{used, unused}, pid); err != nil || len(users) > 0 {
		t.Errorf("got users %v and error %v while PID %d is ignored, want none", users, err, pid)
	}
}

func TestDirUsersFindsProcesses(t *testing.T) {
	for _, c := range []struct {
		name, script, use string
		mounts            bool
	}{
		{"a working directory", `cd "$1/data"`, "working directory", false},
		{"an open file", `exec 3<"$1/data/table"`, "file open", false},
		{"a bind mount in another namespace", `mount --bind "$1/data" "$2/data"`, "mounted at", true},
		{"a file whose path on the host is in the other directory", `mount --bind "$1" "$2"; exec 3<"$2/data/table"`, "file open", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			used, unused := twoDirs(t)
			argv := []string{"sh", "-ec", c.script + "; echo ready; read -r line", "sh", used, unused}
			if c.mounts {
				if exec.Command("unshare", "-m", "true").Run() != nil {
					t.Skip("mounts require root")
				}
				argv = append([]string{"unshare", "-m"}, argv...)
			}

			cmd := exec.Command(argv[0], argv[1:]...)
			stdin, _ := cmd.StdinPipe()
			stdout, _ := cmd.StdoutPipe()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() { _ = cmd.Wait() }() // the shell fails when its input ends
			defer stdin.Close()
			if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
				t.Fatal(err)
			}

			wantOnlyUser(t, used, unused, cmd.Process.Pid, c.use)
		})
	}
}

func TestDirUsersFindsAMappingWithoutADescriptor(t *testing.T) {
	used, unused := twoDirs(t)
	f, err := os.Open(used + "/data/table")
	if err != nil {
		t.Fatal(err)
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED)
	f.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(memory) }()

	wantOnlyUser(t, used, unused, os.Getpid(), "mapped")
}
