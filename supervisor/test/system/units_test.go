package system

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"supd/supervisor/spec"
	"supd/supervisor/test/labtest"
	"supd/supervisor/test/waittest"
)

// TestLabUnitsMatchSystemd runs each unit under systemd and, converted, under supd. Its program must describe itself in the
// same way both times. SUPD_UNITS_SEED selects other random units.
func TestLabUnitsMatchSystemd(t *testing.T) {
	waittest.Long(t)
	lab := labtest.New(t, "converted systemd units")
	units := installUnits(t, lab.Layer())
	h := &manualHosts{t: t, lab: lab}
	h.doInLab("new", "1", "installed")
	h.must(1, "supd init && mkdir /srv/out && useradd -U -u 54321 keyholder")
	h.must(1, `echo 127.0.0.77 db1 >>/etc/hosts && printf 'LANG=C.UTF-8\nLC_TIME="C"\n' >/etc/locale.conf`)
	h.must(1, `printf '[Manager]\nDefaultEnvironment=SITE=a\n' >>/etc/systemd/system.conf && systemctl daemon-reexec`)
	compareLifecycles(t, lab)

	for _, unit := range units {
		t.Run(unit, func(t *testing.T) {
			h := &manualHosts{t: t, lab: lab}
			name := spec.ShellWord(unit)
			observe := func(start string) string {
				h.must(1, "install -m 666 /dev/null /srv/out/"+name+" && "+start)
				h.until(1, "grep -qx serving /srv/out/"+name)
				return h.must(1, "cat /srv/out/"+name)
			}

			want := withoutLibcSignals(observe("systemctl start " + name))
			h.must(1, "systemctl stop "+name)

			const options = " --volume none -o hcl"
			h.must(1, "supctl convert -f /etc/systemd/system/"+name+options+" >set.hcl 2>notes || { cat notes; false; }")
			h.must(1, "systemctl cat "+name+" | supctl convert -f -"+options+" >piped.hcl && diff set.hcl piped.hcl")
			got := observe("supctl apply -f set.hcl")

			if diff := gocmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")); diff != "" {
				t.Errorf("-systemd +supd:\n%s\n%s", diff, h.must(1, "systemctl cat "+name+" && cat set.hcl"))
			}
		})
	}
}

// withoutLibcSignals clears the signals 32 and 33 in a description's mask of ignored signals. The children of make ignore both,
// and so does a lab that they boot, because systemd cannot reset a signal that glibc reserves. A real host ignores neither.
func withoutLibcSignals(description string) string {
	return ignoredLibcSignals.ReplaceAllString(description, "${1}00")
}

var ignoredLibcSignals = regexp.MustCompile(`(SigIgn:\t0{7})[01][08]`)

// installUnits writes the program and the units below root, and returns the units' names.
func installUnits(t *testing.T, root string) (units []string) {
	t.Helper()
	write := func(name string, data []byte, mode os.FileMode) {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, mode)); err != nil {
			t.Fatal(err)
		}
	}

	program, programErr := os.ReadFile("testdata/units/describe.pl")
	server, serverErr := os.ReadFile("testdata/units/server.pl")
	awkward, awkwardErr := txtar.ParseFile("testdata/units/awkward.txtar")
	seed, seedErr := strconv.ParseUint(cmp.Or(os.Getenv("SUPD_UNITS_SEED"), "1"), 10, 64)
	if err := errors.Join(programErr, serverErr, awkwardErr, seedErr); err != nil {
		t.Fatal(err)
	}
	t.Logf("seed %d", seed)
	write("usr/bin/describe", program, 0o755)
	write("usr/bin/serve", program, 0o755)
	write("usr/bin/server", server, 0o755)

	for _, file := range append(awkward.Files, randomUnits(seed)...) {
		path, mode := "etc/systemd/system/"+file.Name, os.FileMode(0o644)
		switch filepath.Ext(path) {
		case ".private":
			mode = 0o600
		case ".service":
			units = append(units, file.Name)
			write(path+".d/99-case.conf", []byte("[Service]\nEnvironment=CASE=%n\n"), mode)
		}
		write(path, file.Data, mode)
	}
	return units
}

// randomUnits returns units and environment files that combine the pieces which systemd treats specially.
func randomUnits(seed uint64) (files []txtar.File) {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	repeat := func(most int, piece func() string) (text string) {
		for range 1 + random.IntN(most) {
			text += piece()
		}
		return text
	}
	piece := func() string {
		return pick("a", "é", "=", ":", "x#", "x;", "*", "`", "{", "}", "$", "$$", "$A", "$B", "$F", "${A}", "${B}", "${G}", "${", "%%", "%{", "%p",
			`\\`, `\n`, `\s`, `\"`, `\'`, `\x24`, `\q`, " ", "\t", "\\\n")
	}
	part := func() string {
		quote := pick("", `"`, "'")
		return quote + repeat(3, piece) + quote
	}
	word := func() string { return repeat(3, part) + " " }

	for i := range 40 {
		name := fmt.Sprintf("random%d", i)
		unit := pick("", "\ufeff") + "[Service]\n" +
			repeat(4, func() string { return "Environment=" + pick("A=", "B=", "F=") + word() + "\n" }) +
			repeat(4, func() string {
				return pick("User=daemon", "User=65534", "User=", "Group=adm", "UMask=77", "Nice=5", "WorkingDirectory=/var", "WorkingDirectory=-/missing",
					"LimitNOFILE=512:4096", "LimitNOFILE=infinity", "LimitMEMLOCK=64K", "NoNewPrivileges=on", "SupplementaryGroups=mail") + "\n"
			}) +
			"EnvironmentFile=/etc/systemd/system/%N.env\n" +
			"ExecStart=" + pick("", "", "-", ":") + "/usr/bin/serve $A $F " + repeat(12, word) + "\n"
		variables := repeat(4, func() string { return pick("F=", " G = ", "H=") + word() + "\n" })

		endings := strings.NewReplacer("\n", pick("\n", "\r\n"))
		files = append(files,
			txtar.File{Name: name + ".service", Data: []byte(endings.Replace(unit))},
			txtar.File{Name: name + ".env", Data: []byte(endings.Replace(variables))})
	}
	return files
}
