package system

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/test/labtest"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

// TestLabManual runs the manual's commands and definitions on one cluster of three hosts, as each page's manualtest.Play
// says. A page also runs alone: -run 'TestLabManual$/rollouts'.
func TestLabManual(t *testing.T) {
	waittest.Long(t)
	lab := labtest.New(t, "the manual's commands and definitions")
	lab.Lend("curl", "dig", "etcd", "etcdctl", "redis-server", "redis-cli")
	installStandIns(t, lab.Layer()+"/usr/bin")
	if err := os.Symlink("/usr/local/bin/redis-server", lab.Layer()+"/usr/bin/redis-server"); err != nil { // the example uses this path
		t.Fatal(err)
	}
	if err := os.CopyFS(lab.Layer()+"/root/configs", os.DirFS("../../../configs")); err != nil {
		t.Fatal(err)
	}
	if err := lab.Do("up"); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= 3; n++ {
		(&manualHosts{t: t, lab: lab}).must(n, "useradd --system redis") // as its package does
	}
	for _, play := range manualtest.Plays(t, repository) {
		if !slices.ContainsFunc(play.Steps, func(s manualtest.Step) bool { return s.Verb != "@by" && s.Verb != "@skip" }) {
			continue
		}
		t.Run(play.Name, func(t *testing.T) {
			h := &manualHosts{t: t, lab: lab}
			// Use the example without pauses in rollouts, and with a probe that tolerates a busy machine.
			h.must(1, `sed 's/^  replicas = 3/&\n  min_ready = "0s"/; s/"200ms"/"1s"/; s/failure_threshold = 1/timeout = "1m"/' configs/examples/web/web.hcl >web.hcl`)
			h.until(1, "supctl apply -f web.hcl --wait --timeout 1m")
			h.well()
			h.until(1, "supctl get node h1 | grep -w leader || { supctl cluster transfer-leader h1; false; }") // h1 must lead, so that its answers are never stale
			h.perform(play)
			if play.Name == "access" {
				hostsRefuseTeams(h)
			}
		})
	}
}

func installStandIns(t *testing.T, dir string) {
	t.Helper()
	if out, err := exec.Command("go", "build", "-o", dir+"/db", "./testdata/standin").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v: %s", err, out)
	}
	for _, name := range []string{"db-ctl", "web", "server", "app", "file-server"} {
		if err := os.Link(dir+"/db", dir+"/"+name); err != nil {
			t.Fatal(err)
		}
	}
}

// inLab turns the manual's addresses into those of the hosts.
var inLab = strings.NewReplacer("10.0.0.5", "10.77.0.1", "10.0.0.6", "10.77.0.2", "10.0.0.7", "10.77.0.3")

// terminal is the state of the shell in which a section's commands run.
type terminal struct {
	heading string
	host    int
	exports string // the section's export commands so far
}

func (h *manualHosts) perform(play manualtest.Play) {
	at := terminal{host: 1}
	for _, s := range play.Steps {
		if s.Heading != at.heading {
			at = terminal{heading: s.Heading, host: 1}
		}
		var err error
		switch s.Verb {
		case "":
			h.must(at.host, s.Arg)
		case "@until":
			h.until(at.host, s.Arg)
		case "@host":
			at.host, err = strconv.Atoi(s.Arg)
		case "@lab":
			err = h.lab.Do(strings.Fields(s.Arg)...)
		case "@save":
			h.write(at.host, s.Arg, inLab.Replace(s.Block.File(strings.TrimSuffix(s.Arg, filepath.Ext(s.Arg)))))
		case "@type":
			h.typeBlock(&at, s.Block, s.Arg)
		}
		if err != nil {
			h.t.Fatal(err)
		}
	}
}

// typeBlock runs a block's commands, and saves their output in the file "printed".
func (h *manualHosts) typeBlock(at *terminal, b manualtest.Block, placeholders string) {
	b.Text = inLab.Replace(b.Text)
	for pair := range strings.SplitSeq(placeholders, "; ") {
		is, here, _ := strings.Cut(pair, " => ")
		b.Text = h.replace(b.Text, is, here)
	}
	printed := ""
	for _, c := range b.ForSet("web").Typed() {
		if strings.HasPrefix(c.Command, "export ") {
			at.exports += c.Command + " && "
			continue
		}
		c.Command = at.exports + confirmed(c.Command)
		printed += h.typeCommand(at.host, b, c, manualtest.Typed.Missing)
	}
	h.write(at.host, "printed", printed)
}

// typeCommand runs a command of block b on host n and returns its output. The command must print the lines below it, as
// compared by missing, and must fail exactly if one of those lines is an error.
func (h *manualHosts) typeCommand(n int, b manualtest.Block, c manualtest.Typed, missing func(manualtest.Typed, string) []string) string {
	h.t.Helper()
	out, err := h.run(n, c.Command)
	fails := slices.ContainsFunc(c.Output, func(line string) bool {
		return strings.HasPrefix(line, "supctl: ") || strings.HasPrefix(line, "supd: ")
	})
	if lines := missing(c, out); (err != nil) != fails || lines != nil {
		h.t.Fatalf("%s:%d: %s: error %v, missing lines %q in\n%s", b.Page, b.Line, c.Command, err, lines, out)
	}
	return out
}

// write puts a file into root's home on a host.
func (h *manualHosts) write(n int, name, text string) {
	h.t.Helper()
	c := h.lab.Command(n, "sh", "-c", "cd /root && cat >"+name)
	c.Stdin = strings.NewReader(text)
	if out, err := c.CombinedOutput(); err != nil {
		h.t.Fatalf("cannot write %s: %v: %s", name, err, out)
	}
}
