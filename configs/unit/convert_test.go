package unit

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"supd/configs/definition"
)

var update = flag.Bool("update", false, "rewrite the golden files and the manual's table")

// hostWith returns a host with these files. Only their owner can read those that end in .private.
func hostWith(t *testing.T, files []txtar.File) Host {
	t.Helper()
	root := t.TempDir()
	for _, file := range files {
		path, mode := root+file.Name, os.FileMode(0o644)
		if filepath.Ext(path) == ".private" {
			mode = 0o600
		}
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, file.Data, mode), os.Chmod(path, mode))
		for dir := filepath.Dir(path); dir != root; dir = filepath.Dir(dir) {
			err = errors.Join(err, os.Chmod(dir, 0o755)) // regardless of the umask
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return Host{Root: root}
}

func describe(t *testing.T, result Result) (text string) {
	t.Helper()
	for _, f := range result.Findings {
		text += fmt.Sprintf("%s:%d: %s\n", filepath.Base(f.File), f.Line, f.Message)
	}
	if result.Set == nil {
		return text
	}

	hcl, err := definition.EncodeHCL(result.Set)
	if _, diags := definition.Decode([]definition.Source{{Name: "set.hcl", Data: hcl}}); err != nil || definition.HasErrors(diags) {
		t.Fatalf("the definition is invalid: %v %v\n%s", err, diags, hcl)
	}
	return text + string(hcl) + strings.Join(result.PrivateDirs, "\n")
}

// Each archive has the values of --volume as its comment, and then the unit, the host's other files, and the result.
func TestGoldenUnits(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no cases: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			archive, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			last := len(archive.Files) - 1
			unit := File{Path: archive.Files[0].Name, Text: string(archive.Files[0].Data)}
			options := Options{Volumes: strings.Fields(string(archive.Comment)), Host: hostWith(t, archive.Files[:last])}
			result := Convert(unit, nil, options)

			got := describe(t, result)
			if *update {
				archive.Files[last].Data = []byte(got)
				if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(string(archive.Files[last].Data), got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			if strings.Contains(got, "hunter2") {
				t.Errorf("the result shows a secret:\n%s", got)
			}

			unit.Text = byteOrderMark + strings.ReplaceAll(unit.Text, "\n", "\r\n")
			if saved := Convert(unit, nil, options); !reflect.DeepEqual(saved, result) {
				t.Errorf("CRLF and a byte-order mark change the result to:\n%s", describe(t, saved))
			}
		})
	}
}

func TestRefusalsSayWhatToChange(t *testing.T) {
	const start = "[Service]\nExecStart=/bin/app\n"
	options := Options{Volumes: []string{NoVolume}, Host: Host{Root: t.TempDir()}}
	for _, c := range []struct{ path, text, want string }{
		{"/a.service", start + "Type=forking", ":3: Type=forking: a member's program must stay in the foreground"},
		{"/a.service", start + "Type=oneshot", ":3: Type=oneshot: a member's program must keep running"},
		{"/a.service", start + "ExecStart=/b", ":3: ExecStart=/b: a service can have only one command"},
		{"/a.service", start + "ExecStart=", "has no ExecStart"},
		{"/a.service", start + "StandardInput=socket", "no standard input"},
		{"/a.service", start + "ExecStop=/b 'c", "a quote is not closed"},
		{"/a.service", start + "ExecStop=/b %z", "cannot expand %z"},
		{"/a.service", start + `ExecStop=/b \xff`, "bytes that a definition cannot hold"},
		{"/a.service", start + "EnvironmentFile=/missing", "cannot read the variables"},
		{"/a.service", start + "BindPaths=/mnt/disk:/var/lib/a", "the source does not exist"},
		{"/a.service", start + "BindReadOnlyPaths=/mnt/index", "the source does not exist"},
		{"/a.service", start + "StateDirectory=a:b", "ln -sT /var/lib/a /var/lib/b"},
		{"/a.service", start + "StateDirectory=a a/one:current:ro", "ln -sT /var/lib/a/one /var/lib/current"},
		{"/a.service", start + "User=%i", "the user's name is empty"},
		{"/a.service", start + "DynamicUser=yes # always", "expected yes or no"},
		{"/a.service", "[Service]\nUser=app\nExecStart=+/a\nExecStop=/b", "would run as root too"},
		{"/a.service", start + strings.Repeat("#", maxBytes), "larger than 1 MiB"},
		{"/a.service", start + strings.Repeat("x\n", 1000), "too many problems"},
		{"/a.service", start + "Environment=A=" + strings.Repeat("x", 4000) + "\nExecStop=/b " + strings.Repeat("${A}", 400), "expand to more than"},
		{"/postgresql@.service", start, "guides/import.md"},
		{"/a@.service", start, "--name a@INSTANCE"},
		{"/usr/lib/systemd/user/a.service", start, "would run as root"},
		{"<stdin>", start, "specify --name"},
	} {
		result := Convert(File{Path: c.path, Text: c.text}, nil, options)
		if got := describe(t, result); result.Set != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s with %.80q: got %.300q, want a refusal with %q", c.path, c.text, got, c.want)
		}
	}
}

func TestHostsOfAClusterGetTheSameProcess(t *testing.T) {
	unit := File{Path: "/a.service", Text: "[Service]\nEnvironment=NAME=%H\nEnvironmentFile=-/env\nExecStart=/a --id=${ID} $ARGS %l"}
	convert := func(name string, files ...txtar.File) Result {
		host := hostWith(t, append(files, txtar.File{Name: "/proc/sys/kernel/hostname", Data: []byte(name)}))
		return Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: host})
	}

	first, second := convert("h1"), convert("h2", txtar.File{Name: "/env", Data: []byte("NAME=two\nID=2\nARGS=-v")})
	if diff := cmp.Diff(first.Set.Spec.Processes, second.Set.Spec.Processes); diff != "" {
		t.Errorf("-h1 +h2:\n%s", diff)
	}
	if got := describe(t, second); !strings.Contains(got, `value = "${member.hostname}"`) {
		t.Errorf("want the host's name as a template, got:\n%s", got)
	}
}

func TestVariablesOfAPrivateUnitGetAWarning(t *testing.T) {
	unit := File{Path: "/a.service", Text: "[Service]\nExecStart=/a\nEnvironment=A=b"}
	host := hostWith(t, []txtar.File{{Name: unit.Path}})
	for mode, want := range map[os.FileMode]bool{0o640: true, 0o644: false} {
		if err := os.Chmod(host.Root+unit.Path, mode); err != nil {
			t.Fatal(err)
		}
		got := describe(t, Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: host}))
		if strings.Contains(got, "Move any secret") != want {
			t.Errorf("mode %v: want a warning: %v, got:\n%s", mode, want, got)
		}
	}
}

func TestLinksOnTheHost(t *testing.T) {
	const system = "/etc/systemd/system/"
	for _, c := range []struct{ name, directives, link, target, want string }{
		{"real", "", system + "other.service", "real.service", `user = "aliased"`},
		{"real@a", "", system + "other@.service", "real@.service", `user = "aliased"`},
		{"real", "StateDirectory=a:b", "/var/lib/b", "a", `mount_path = "/var/lib/a"`},
		{"real", "DynamicUser=yes\nLogsDirectory=a", "/var/log/a", "private/a", "}\n/var/log/a"},
	} {
		dropIn := []byte("[Service]\nUser=aliased")
		host := hostWith(t, []txtar.File{
			{Name: system + "real.service"},
			{Name: system + "real@.service"},
			{Name: system + "other.service.d/user.conf", Data: dropIn},
			{Name: system + "other@a.service.d/user.conf", Data: dropIn},
			{Name: "/var/log/private/a/log"},
			{Name: "/var/lib/a/data"},
		})
		if err := os.Symlink(c.target, host.Root+c.link); err != nil {
			t.Fatal(err)
		}

		unit := File{Path: system + c.name + ".service", Text: "[Service]\nExecStart=/a\n" + c.directives}
		if got := describe(t, Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: host})); !strings.Contains(got, c.want) {
			t.Errorf("with the link %s, want %q, got:\n%s", c.link, c.want, got)
		}
	}
}

func TestOwnLinkAtALogsDirectoryStays(t *testing.T) {
	host := hostWith(t, []txtar.File{{Name: "/var/log/other"}, {Name: "/srv/logs/log"}})
	if err := os.Symlink("/srv/logs", host.Root+"/var/log/a"); err != nil {
		t.Fatal(err)
	}

	unit := File{Path: "/a.service", Text: "[Service]\nExecStart=/a\nDynamicUser=yes\nLogsDirectory=a"}
	if got := Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: host}).PrivateDirs; len(got) > 0 {
		t.Errorf("an import would replace the links %q, want none", got)
	}
}

// FuzzConvert checks that a unit is either refused with a reason, or becomes a definition that apply accepts.
func FuzzConvert(f *testing.F) {
	f.Add("ExecStart=-@/a b \"${A} $${c}\" $A %n\nEnvironment=A=%%{x}\nUser=a\nLimitCPU=1:2h\nBindPaths=/:/b\nStateDirectory=a a/b\nExecStop=kill $MAINPID ; b")
	options := Options{Volumes: []string{NoVolume}, Host: Host{Root: f.TempDir()}}
	f.Fuzz(func(t *testing.T, text string) {
		if describe(t, Convert(File{Path: "/a.service", Text: "[Service]\n" + text}, nil, options)) == "" {
			t.Error("got neither a set nor a finding")
		}
	})
}

func TestAnImportedUnitConvertsAsBeforeItsImport(t *testing.T) {
	const path, text = "/etc/systemd/system/web.service", "[Service]\nExecStart=/bin/web\nUser=0\n"
	const dropInPath, dropIn = path + ".d/" + ImportDropIn, "[Service]\nExecStart=\nExecStart=/usr/bin/supd unit-proxy run\n"
	convert := func(unit File, files ...txtar.File) Result {
		return Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: hostWith(t, files)})
	}
	want := describe(t, convert(File{Path: path, Text: text}))
	if !strings.Contains(want, "/bin/web") {
		t.Fatalf("cannot convert the plain unit: %s", want)
	}

	for source, got := range map[string]Result{
		"the file":    convert(File{Path: path, Text: text}, txtar.File{Name: dropInPath, Data: []byte(dropIn)}),
		"its listing": convert(File{Path: "-", Text: "# " + path + "\n" + text + "\n# " + dropInPath + "\n" + dropIn}),
	} {
		if definition := describe(t, got); !strings.Contains(definition, "/bin/web") || strings.Contains(definition, "unit-proxy") || !got.IsImported {
			t.Errorf("%s: got IsImported=%v and %s, want true and %s", source, got.IsImported, definition, want)
		}
	}
}
