package e2e

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/test/waittest"
)

// mostMemory is the memory, in KiB, that supctl or the daemon may use for each MiB of definitions.
const mostMemory = 200 << 10

// TestLongCostlyDefinitions checks that every definition is accepted or refused in bounded memory. It also prints the
// processor time for each definition, but does not check it, because it depends on the machine.
func TestLongCostlyDefinitions(t *testing.T) {
	waittest.Long(t)
	bin := build(t)
	for status, definitions := range map[int]map[string]string{0: largeDefinitions(), 2: costlyDefinitions()} {
		for _, name := range slices.Sorted(maps.Keys(definitions)) {
			t.Run("supctl/"+name, func(t *testing.T) { validateCostly(t, bin, definitions[name], status) })
		}
	}
	for name, body := range costlyRequests() {
		t.Run("daemon/"+name, func(t *testing.T) { sendCostly(t, bin, body) })
	}
}

func validateCostly(t *testing.T, bin, text string, want int) {
	cmd := exec.CommandContext(waittest.Context(t), filepath.Join(bin, "supctl"), "validate", "-f", "-")
	cmd.Stdin = strings.NewReader(text)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	peak := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
	spent := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	t.Logf("%d KiB of input: %s, %d MiB: %.150s", len(text)>>10, spent.Round(10*time.Millisecond), peak>>10, strings.SplitN(string(out), "\n", 2)[0])
	if got := cmd.ProcessState.ExitCode(); got != want || strings.Contains(string(out), "goroutine ") {
		t.Errorf("exit status %d, want %d: %.500s", got, want, out)
	}
	if most := mostMemory * int64(max(len(text), 1<<20)) >> 20; peak > most {
		t.Errorf("supctl took %d MiB, want %d at most", peak>>10, most>>10)
	}
}

func sendCostly(t *testing.T, bin, body string) {
	w := &world{errorf: t.Errorf, bin: bin, dir: filepath.Join(workRoot(t), "c")}
	t.Cleanup(func() {
		if err := w.stop(); err != nil {
			t.Error(err)
		}
	})
	addr, err := w.start(t.Context(), "--nodes", "1")
	if err != nil {
		t.Fatal(err)
	}
	before, ticks := daemonUse(t, w.dir)
	status, answer, err := request(strings.TrimPrefix(addr, "unix://"), http.MethodPost, "/v1/apply", []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	after, ticksAfter := daemonUse(t, w.dir)
	_, message, _ := strings.Cut(string(answer), `"message":`)
	t.Logf("%d KiB of input: %s, %d MiB: %.150s", len(body)>>10, time.Duration(ticksAfter-ticks)*10*time.Millisecond, (after-before)>>10, message)
	if status != http.StatusBadRequest && status != http.StatusUnprocessableEntity {
		t.Errorf("status %d, want a refusal: %.500s", status, answer)
	}
	if after-before > mostMemory {
		t.Errorf("the daemon grew by %d MiB, want %d at most", (after-before)>>10, mostMemory>>10)
	}
}

// daemonUse returns the peak memory in KiB, and the processor time in ticks, of the only daemon in a directory.
func daemonUse(t *testing.T, dir string) (peak, ticks int) {
	t.Helper()
	processes, err := processesIn(dir)
	if err != nil {
		t.Fatal(err)
	}
	for pid, command := range processes {
		if !strings.Contains(command, "--config") {
			continue
		}
		field := func(file, after string, skip int) (n int) {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
			if err != nil {
				t.Fatal(err)
			}
			_, rest, _ := strings.Cut(string(text), after)
			if _, err := fmt.Sscan(strings.Fields(rest)[skip], &n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		return field("status", "VmHWM:", 0), field("stat", ") ", 11) + field("stat", ") ", 12)
	}
	t.Fatalf("no daemon runs in %s: %v", dir, processes)
	return 0, 0
}
