package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLongTour runs the commands of the manual's tour, and those of the README's first screen, in one shell per page. Each
// command must succeed, and the exit statuses that the page shows must be correct.
func TestLongTour(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	bin := build(t)
	for name, text := range map[string]string{
		"README": manualtest.Section(t, "../../../README.md", "Use it"),
		"tour":   manualtest.Page(t, "../../../configs/docs/tour.md"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			typeAll(t, bin, text)
		})
	}
}

func typeAll(t *testing.T, bin, text string) {
	t.Helper()
	root := workRoot(t)
	configs, err := filepath.Abs("../../../configs")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(configs, filepath.Join(root, "configs")); err != nil {
		t.Fatal(err)
	}
	script, statuses := tourScript(text)
	cmd := exec.Command("bash", "-c", script)
	if exec.Command("unshare", "--net", "ip", "link").Run() == nil { // as root, supd dev would change the host's network
		cmd = exec.Command("unshare", "--net", "bash", "-c", "ip link set lo up\n"+script)
	}
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "HOME="+root, "PATH="+bin+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	var said []string
	for line := range strings.Lines(out.String()) {
		if strings.HasPrefix(line, "exit status ") {
			said = append(said, strings.TrimSpace(line))
		}
	}
	if strings.Join(said, ", ") != strings.Join(statuses, ", ") {
		t.Errorf("got the exit statuses %v, want the page's %v\n%s", said, statuses, &out)
	}
}

// tourScript converts a page to a script, and returns the exit statuses that the page shows. If the page uses the prompt
// "$ ", only lines with it are commands. Background commands write to files, and the script finally stops supd dev.
func tourScript(text string) (script string, statuses []string) {
	prompt := ""
	if strings.Contains(text, "\n    $ ") {
		prompt = "$ "
	}
	var b strings.Builder
	b.WriteString(`
typed() { echo "$ $1"; }
trap 'kill -TERM $dev; wait $dev' EXIT
`)
	for line := range strings.Lines(text) {
		line, isCode := strings.CutPrefix(line, "    ")
		line, _, _ = strings.Cut(line, "  # ")
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "exit status ") {
			statuses = append(statuses, line)
		}
		command, isCommand := strings.CutPrefix(line, prompt)
		if !isCode || !isCommand || strings.HasPrefix(command, "make build") { // the test has already built the programs
			continue
		}
		fmt.Fprintf(&b, "typed %s\n", "'"+strings.ReplaceAll(command, "'", `'\''`)+"'")
		background, isBackground := strings.CutSuffix(command, " &")
		switch {
		case isBackground && strings.HasPrefix(command, "supd dev"):
			fmt.Fprintf(&b, "%s >dev.log 2>&1 &\ndev=$!\nuntil grep -q ^ready: dev.log; do kill -0 $dev || exit 1; sleep 0.1; done\n", background)
		case isBackground:
			fmt.Fprintf(&b, "%s >>background.log 2>&1 &\n", background)
		default:
			b.WriteString(command + "\n[ $? = 0 ] || exit 1\n")
		}
	}
	return b.String(), statuses
}
