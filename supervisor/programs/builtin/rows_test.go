package builtin_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/test/manualtest"
	"supd/supervisor/test/waittest"
)

var update = flag.Bool("update", false, "rewrite the manual")

// testdata/rows has one archive for each Program, with a directory for each row:
//
//   - ID/pod.yaml is the pod of a manifest with the claims data and logs, and a ConfigMap named files. A line "# has: TEXT"
//     expects the text in the JSON of the resolved template. A line "# by: FILE" names the end-to-end test that runs the row.
//   - ID/check.sh runs with the Program's functions and the container's variables (see run.sh), after the archive's prelude.sh.
//   - The other files are the keys of the ConfigMap.
//
// If the archive's comment has a line "needs: PATTERN", its scripts start that server and are long tests.

// rowCase is the directory of one row.
type rowCase struct {
	pod, check, prelude, needs string
	files                      map[string]string
}

func readRows(t *testing.T, name string) map[string]*rowCase {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/rows/" + name + ".txtar")
	if err != nil {
		t.Fatal(err)
	}
	cases, prelude := map[string]*rowCase{}, ""
	for _, f := range archive.Files {
		id, file, inRow := strings.Cut(f.Name, "/")
		if !inRow {
			prelude = string(f.Data)
			continue
		}
		if cases[id] == nil {
			cases[id] = &rowCase{prelude: prelude, needs: strings.Join(labeled("needs", string(archive.Comment)), ""), files: map[string]string{}}
		}
		switch c := cases[id]; file {
		case "pod.yaml":
			c.pod = string(f.Data)
		case "check.sh":
			c.check = string(f.Data)
		default:
			c.files[file] = string(f.Data)
		}
	}
	return cases
}

// labeled returns the rest of each line that starts with a label.
func labeled(label, text string) (values []string) {
	for _, m := range regexp.MustCompile(`(?m)^(?:# )?`+label+`: (.*)`).FindAllStringSubmatch(text, -1) {
		values = append(values, m[1])
	}
	return values
}

func (c *rowCase) set(t *testing.T) *spec.StatefulSet {
	t.Helper()
	files, err := json.Marshal(c.files)
	if err != nil {
		t.Fatal(err)
	}
	set := decodeSet(t, fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {name: files}, data: %s}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}
  - {metadata: {name: logs}, spec: {resources: {requests: {storage: 1Gi}}}}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: files, configMap: {name: files}}]
      %s
`, files, strings.ReplaceAll(c.pod, "\n", "\n      ")))
	spec.Default(set)
	return set
}

func TestRows(t *testing.T) {
	t.Parallel()
	checkRows(t, func(c *rowCase) bool { return c.needs == "" })
}

// TestLongRows runs the scripts that start a server.
func TestLongRows(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkRows(t, func(c *rowCase) bool { return c.needs != "" })
}

func checkRows(t *testing.T, runsScript func(*rowCase) bool) {
	tables := map[string][]builtin.Row{"all": builtin.CommonRows()}
	for _, b := range builtin.All() {
		tables[b.Name()] = b.Rows()
	}
	for name, rows := range tables {
		cases := readRows(t, name)
		for id := range cases {
			if !slices.ContainsFunc(rows, func(r builtin.Row) bool { return r.ID == id }) {
				t.Errorf("%s has a manifest for %s, but no such row", name, id)
			}
		}
		var always string
		if name == "mysql" {
			always = rows[slices.IndexFunc(rows, func(r builtin.Row) bool { return r.ID == "mariadb" })].Text
		}
		for _, row := range rows {
			c, sharesScript := cases[row.ID], false
			if c == nil && name == "mysql" {
				if c, sharesScript = readRows(t, "mariadb")[row.ID], true; c != nil {
					c.pod = strings.ReplaceAll(c.pod, "image: mariadb", "image: mysql")
				}
			}
			if c == nil {
				t.Errorf("row %s of %s has no manifest", row.ID, name)
				continue
			}
			t.Run(name+"/"+row.ID, func(t *testing.T) {
				t.Parallel()
				set := c.set(t)
				checkProblems(t, &set.Spec, row, always)
				checkTemplate(t, &set.Spec, c, row)
				if c.check != "" && !sharesScript && runsScript(c) {
					t.Run("script", func(t *testing.T) { runCheck(t, set.Spec.Processes[0].Exec, c) })
				}
			})
		}
	}
}

// checkProblems expects the row's own problem. The only other message that it accepts is always.
func checkProblems(t *testing.T, set *spec.StatefulSetSpec, row builtin.Row, always string) {
	t.Helper()
	use, got := set.Images()[0], builtin.Supported
	for _, p := range builtin.For(use.Image).Check(set, use) {
		switch {
		case p.Message == row.Text && p.Warning:
			got = builtin.Warning
		case p.Message == row.Text:
			got = builtin.Refused
		case p.Message != always:
			t.Errorf("unexpected problem: %s", p.Message)
		}
	}
	if got != row.Effect {
		t.Errorf("the effect is %s, want %s", got, row.Effect)
	}
}

func checkTemplate(t *testing.T, set *spec.StatefulSetSpec, c *rowCase, row builtin.Row) {
	t.Helper()
	tpl, problems := spec.Resolve(*set, func(image string) *spec.ProgramSpec {
		if b := builtin.For(image); b != nil {
			return b.SpecFor(image, set, nil)
		}
		return nil
	})
	text, err := json.Marshal(tpl)
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	has, by := labeled("has", c.pod), labeled("by", c.pod)
	for _, want := range has {
		if !strings.Contains(string(text), want) {
			t.Errorf("the template lacks %s", want)
		}
	}
	for _, file := range by {
		if _, err := os.Stat("../../../supervisor/test/e2e/testdata/database/" + file); err != nil {
			t.Error(err)
		}
	}
	if row.Effect == builtin.Supported && len(has)+len(by) == 0 && c.check == "" {
		t.Error("nothing shows that the row is supported")
	}
}

// runCheck runs a row's script in a temporary directory. The servers refuse to run as root.
func runCheck(t *testing.T, e spec.Exec, c *rowCase) {
	t.Helper()
	if c.needs != "" {
		if found, err := filepath.Glob(c.needs); err != nil || found == nil {
			t.Skipf("%s is not installed", c.needs)
		}
	}
	program := builtin.For(e.Image)
	dir := checkDirectory(t, strings.NewReplacer("kubernetes-", "", "valkey", "redis").Replace(program.Name()), c)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "env", "--default-signal", "bash", dir+"/run.sh")
	cmd.Env = []string{"D=" + dir, "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "PROGRAM_LISTEN=0.0.0.0", "PROGRAM_IMAGE=" + e.Image, "RABBITMQ_CONF_ENV_FILE=none"}
	cmd.Env = append(cmd.Env, "PROGRAM_PACKAGES="+program.Packages)
	for _, v := range e.Env {
		cmd.Env = append(cmd.Env, v.Name+"="+v.Value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	if os.Geteuid() == 0 {
		const unprivileged = 65534
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: unprivileged, Gid: unprivileged}
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Chown(path, unprivileged, unprivileged)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

// checkDirectory returns a directory that any user can reach, with the files that run.sh needs.
func checkDirectory(t *testing.T, script string, c *rowCase) string {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"prelude.sh": c.prelude, "check.sh": c.check}
	for name, source := range map[string]string{"run.sh": "testdata/rows/run.sh", "common.sh": "scripts/common.sh", "program.sh": "scripts/" + script + ".sh"} {
		files[name] = manualtest.Page(t, source)
	}
	for name, text := range c.files {
		files["files/"+name] = text
	}
	for _, err := range []error{os.Chmod(filepath.Dir(dir), 0o711), os.Mkdir(dir+"/files", 0o755)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRowsSkipCasesTheDefinitionHandles(t *testing.T) {
	t.Parallel()
	const my = "data:/var/lib/mysql"
	checkWarnings(t, []warningCase{
		{container("mariadb", "env: [{name: MARIADB_MASTER_HOST, value: a}]", my, "files:/docker-entrypoint-initdb.d"), `a.sh: "follow $MARIADB_MASTER_HOST"`, ""},
		{container("mariadb", `env: [{name: MARIADB_MASTER_HOST, value: ""}]`, my), "", ""},
		{container("mariadb", "", my, "files:/docker-entrypoint-initdb.d"), `a.sh: "# source docker-entrypoint.sh"`, ""},
		{container("nginx", `command: [sh, -c, "cp /etc/nginx/nginx.conf /tmp; nginx"]`), "", ""},
		{container("nginx", `command: [sh, -c, "cp /c/a /etc/nginx/nginx.conf; nginx"]`, "empty:/etc/nginx"), "", ""},
		{container("nginx", "", "files:/etc/nginx/conf.d"), `a.conf: "upstream {"`, ""},
	})
}

func TestImagesPage(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	printRows(&b, "All images", builtin.CommonRows())
	for _, p := range builtin.All() {
		printRows(&b, p.Name(), p.Rows())
	}
	manualtest.Printed(t, *update, "../../../configs/docs/reference/image-differences.md", "rows", b.String())
}

func printRows(b *strings.Builder, heading string, rows []builtin.Row) {
	fmt.Fprintf(b, "## %s\n\n| Result | Behavior | Variables and files |\n|---|---|---|\n", heading)
	for _, r := range rows {
		names := strings.Fields(r.Variables + " " + r.Files)
		for i := range names {
			names[i] = "`" + names[i] + "`"
		}
		fmt.Fprintf(b, "| %s | %s. | %s |\n", r.Effect, strings.ToUpper(r.Text[:1])+r.Text[1:], strings.Join(names, ", "))
	}
	b.WriteString("\n")
}

func TestGrepOfAlpineImages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"-E", `(^db-\d{1,})|[[:upper:]]`}, "db-12"},
		{[]string{"-e", `^\D*-\D$`}, "db-d"},
		{[]string{`a\\d`}, `a\d`},
		{[]string{`^a[\d]`}, `a\d`},
		{[]string{`\d`, "-iF"}, `a\d`},
		{[]string{"-c", ""}, "3"},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{"scripts/grep.sh"}, c.args...)...)
		cmd.Stdin = strings.NewReader("db-12\ndb-d\na\\d\n")
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != c.want+"\n" {
			t.Errorf("%q: got %q and %v, want %q", c.args, out, err, c.want)
		}
	}
}

func TestManualListsTheMinimumVersions(t *testing.T) {
	t.Parallel()
	everything := &spec.Template{Processes: []spec.Process{{Replication: &spec.Replication{}}}, TLS: spec.TLSOffered, Archive: &spec.ArchiveSpec{}}
	table := "| Image | Field | Minimum | With an older version |\n|---|---|---|---|\n"
	for _, image := range []string{"postgres", "mariadb", "redis"} {
		for _, m := range builtin.For(image).Minimums(everything) {
			effect := "The feature can fail."
			if m.PreventsStart {
				effect = "Members do not start."
			}
			table += fmt.Sprintf("| `%s` | `%s` | %s %s | %s |\n", image, m.Field, m.Software, m.Version, effect)
		}
	}
	manualtest.Printed(t, *update, "../../../configs/docs/reference/platforms.md", "minimums", table)
}
