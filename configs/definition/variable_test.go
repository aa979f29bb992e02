package definition

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// declarations follow the set in these tests, so each test also uses variables before their blocks.
const declarations = `
variable "s" { default = "a" }
variable "n" { default = 3 }
variable "on" { default = true }
variable "none" { default = null }
variable "l" { default = ["x", "y"] }
variable "m" { default = { B = "2", A = "1" } }
`

func processWith(body string) string {
	return "statefulset \"a\" {\nprocess \"p\" {\ncommand = [\"c\"]\n" + body + "\n}\n}\n"
}

func setWith(body string) string {
	return "statefulset \"a\" {\n" + body + "\nprocess \"p\" { command = [\"c\"] }\n}\n"
}

func hclIn(dir, text string) []Source { return []Source{{Name: "a.hcl", Data: []byte(text), Dir: dir}} }

func diagnosticText(diags []Diagnostic) string {
	return strings.Join(xslices.Map(diags, Diagnostic.String), "\n")
}

// onlySet parses files, which must be valid, and returns their only set.
func onlySet(t *testing.T, o Options, files []Source) *spec.StatefulSet {
	t.Helper()
	defs, diags := o.Parse(files)
	if HasErrors(diags) || len(defs) != 1 {
		t.Fatalf("got %d definitions and these errors:\n%s\nin:\n%s", len(defs), diagnosticText(diags), files[0].Data)
	}
	return defs[0].Object.(*spec.StatefulSet)
}

// The spelling of the results is part of revisions. If this test has to change, applying the same files restarts members.
func TestVariablesGiveTheSameObjectAsLiterals(t *testing.T) {
	t.Parallel()
	check := func(wrap func(string) string, cases map[string]string) {
		for with, without := range cases {
			got, want := onlySet(t, Options{}, hclIn("", wrap(with)+declarations)), onlySet(t, Options{}, hclIn("", wrap(without)))
			if d := cmp.Diff(plain(t, want), plain(t, got)); d != "" {
				t.Errorf("%s: -want +got\n%s", with, d)
			}
		}
	}
	check(setWith, map[string]string{
		`replicas = var.n`:                            `replicas = 3`,
		`replicas = max(length(var.m), 1) * 2`:        `replicas = 4`,
		`replicas = min(2, 5)`:                        `replicas = 2`,
		`replicas = var.m.B`:                          `replicas = 2`,
		`replicas = var.none`:                         ``,
		`namespace = "team-${var.s}"`:                 `namespace = "team-a"`,
		`min_ready = "${var.n}s"`:                     `min_ready = "3s"`,
		`labels = { (var.s) = var.n }`:                `labels = { a = "3" }`,
		`labels = merge(var.m, { A = "0" })`:          `labels = { A = "0", B = "2" }`,
		`update_strategy { max_unavailable = var.n }`: `update_strategy { max_unavailable = 3 }`,
		`volumes = [for v in var.l : { name = v }]`:   "volume \"x\" {}\nvolume \"y\" {}",
	})
	check(processWith, map[string]string{
		`args = var.l`: `args = ["x", "y"]`,
		`args = [var.n, var.on, "${upper(var.s)}"]`:                      `args = ["3", "true", "A"]`,
		`args = concat(["${member.name}"], var.l, var.none)`:             `args = ["${member.name}", "x", "y"]`,
		`args = !var.on ? [] : [member.ip]`:                              `args = ["${member.ip}"]`,
		`args = ["${var.s}-${member.name}-$${HOME}"]`:                    `args = ["a-${member.name}-$${HOME}"]`,
		`args = [member.ordinal + var.n]`:                                `args = ["${member.ordinal + 3}"]`,
		`args = ["${element(var.l, member.ordinal)}"]`:                   `args = ["${element(["x", "y"], member.ordinal)}"]`,
		`args = [lookup(var.m, member.name, upper(var.s))]`:              `args = ["${lookup({"A" = "1", "B" = "2"}, member.name, "A")}"]`,
		`args = ["%{ if var.on }${member.ip}%{ else }b%{ endif }"]`:      `args = ["${member.ip}"]`,
		`args = ["%{ if !var.on }${file("x")}${member.ip}%{endif}."]`:    `args = ["."]`,
		`args = ["%{ if member.ordinal < var.n }${var.s}%{ endif }"]`:    `args = ["%{ if member.ordinal < 3 }a%{ endif }"]`,
		`args = ["%{ if set.formed }b%{ else }${var.s}%{ endif }"]`:      `args = ["%{ if set.formed }b%{ else }a%{ endif }"]`,
		`args = ["%{ for i, x in var.l }${x}${member.ip}%{ endfor }"]`:   `args = ["%{ for i, x in ["x", "y"] }${x}${member.ip}%{ endfor }"]`,
		`args = ["%{ for x in var.l ~} ${x}%{ endfor }  ${~ set.name}"]`: `args = ["xy${set.name}"]`,
		`env = merge({ Z = member.ip }, var.m)`:                          `env = { Z = "${member.ip}", A = "1", B = "2" }`,
		`working_dir = var.none`:                                         ``,
		"working_dir = <<-E\n  /${var.s}\n   ${member.name}\n  E":        `working_dir = "/a\n ${member.name}\n"`,
	})
}

func TestLoopVariableNamedVarKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	const text = `${ join(",", [for var in peers : var.name]) } /var/file`
	if got := onlySet(t, Options{}, hclIn("", processWith(`args = ["`+text+`"]`))).Spec.Processes[0].Args[0]; got != text {
		t.Errorf("got %s, want %s", got, text)
	}
}

// Whatever a value contains, the member receives exactly that text.
func TestValuesAreNotTemplates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	text := processWith(`args = [var.v, file("f"), "${var.v}${var.v}", "${var.v}${member.name}${file("f")}", "${member.name == "m" ? var.v : ""}"]`) + `variable "v" {}`
	for _, v := range []string{"", "${member.ip}", "%{ if x }", "$", "%", "{$", "$${a}", "$$${a}", " a\"\\n\t\r\n", "a\rb", "e\u0301 \u00e9 \U00100001"} {
		if err := os.WriteFile(filepath.Join(dir, "f"), []byte(v), 0o600); err != nil {
			t.Fatal(err)
		}
		set := onlySet(t, Options{Vars: []Var{{"v", v}}}, hclIn(dir, text))
		want := []string{v, v, v + v, v + "m" + v, v}
		if strings.Contains(v, "\u0301") {
			want = want[:4] // an expression on the node normalizes its strings
		}
		for i := range want {
			src := set.Spec.Processes[0].Args[i]
			if got, err := template.Render(src, &template.Facts{Member: template.Member{Name: "m"}}); err != nil || got != want[i] {
				t.Errorf("%q: argument %d is %q, which renders as %q, %v", v, i, src, got, err)
			}
		}
		roundTrip(t, set)
	}
}

func TestValuesOverrideInOrder(t *testing.T) {
	t.Parallel()
	o := Options{
		VarFiles: []Source{{Name: "1.vars", Data: []byte("s = \"first\"\nn = 1\non = false")}, {Name: "2.vars", Data: []byte("s = \"e\u0301\"\nn = 2\nother = 1\n")}},
		Vars:     []Var{{"n", "4"}, {"n", "-5.5"}, {"l", `["z"]`}, {"none", "1.10"}, {"m", "{}"}},
	}
	files := hclIn("", processWith(`args = [var.s, var.n, var.on, var.l[0], var.none, length(var.m)]`)+declarations)
	if d := cmp.Diff([]string{"e\u0301", "-5.5", "false", "z", "1.10", "0"}, onlySet(t, o, files).Spec.Processes[0].Args); d != "" {
		t.Error(d)
	}
	if _, diags := o.Parse(files); !strings.HasPrefix(diagnosticText(diags), "2.vars:3:1: warning: other: the value is ignored") {
		t.Errorf("got %s, want a warning that the value of other is ignored", diagnosticText(diags))
	}
}

func TestFilesShareVariables(t *testing.T) {
	t.Parallel()
	user := Source{Name: "a.hcl", Data: []byte(setWith("replicas = var.n"))}
	own := Source{Name: "a.hcl", Data: []byte(setWith("replicas = var.n") + `variable "n" { default = 7 }`)}
	b, c := Source{Name: "b.hcl", Data: []byte(declarations)}, Source{Name: "c.hcl", Data: []byte(declarations)}
	for want, files := range map[int][]Source{3: {user, b}, 7: {b, own, c}} {
		if got := *onlySet(t, Options{}, files).Spec.Replicas; got != want {
			t.Errorf("got %d replicas, want %d", got, want)
		}
		if got := *onlySet(t, Options{Vars: []Var{{"n", "2"}}}, files).Spec.Replicas; got != 2 {
			t.Errorf("got %d replicas, want the 2 of --var", got)
		}
	}
	if _, diags := Parse([]Source{user, b, c}); !strings.Contains(diagnosticText(diags), "both b.hcl and c.hcl declare it") {
		t.Errorf("got %s, want an error that the variable is ambiguous", diagnosticText(diags))
	}
}

func TestInvalidVariablesAreRefused(t *testing.T) {
	t.Parallel()
	check := func(o Options, text, want string) {
		if _, diags := o.Parse(hclIn("", text+"\n"+declarations)); !HasErrors(diags) || !strings.Contains(diagnosticText(diags), want) {
			t.Errorf("%s: got %q, want %q", text, diagnosticText(diags), want)
		}
	}
	for text, want := range map[string]string{
		`variable "v" {}`:                                                   "a.hcl:1:1: variable.v: a value is required",
		`variable "n" {}`:                                                   "already declared at line 1",
		`variable {}`:                                                       "requires exactly one name",
		`variable "a b" {}`:                                                 "invalid variable name",
		`variable "v" { defualt = 1 }`:                                      `Did you mean "default"?`,
		`variable "v" { type = "string" }`:                                  "invalid type",
		`variable "v" { default = var.n }`:                                  "cannot refer to a variable",
		`variable "v" { default = info }`:                                   `unknown name "info"`,
		"variable \"v\" {\nvalidation {}\n}":                                `unknown block "validation"`,
		"variable \"v\" {\ntype = list(string)\ndefault = [1.10]\n}":        "a.hcl:3:11: variable.v.default: expected a string, got a number",
		setWith("replicas = var.nn"):                                        `a.hcl:2:12: statefulset.a.replicas: variable "nn" is not declared`,
		setWith("replicas = var.on ? 1 : var.missing"):                      `variable "missing" is not declared`,
		setWith("replicas = var"):                                           "expected var.NAME",
		setWith("replicas = var.s"):                                         "expected a number, got a string",
		setWith("replicas = var.n / 0"):                                     "division by zero",
		setWith("replicas = var.s ? 1 : 2"):                                 "must be true or false",
		setWith("replicas = var.n + member.ordinal"):                        `cannot refer to "member"`,
		processWith(`args = [for x in var.l : member.ip]`):                  "concat or merge",
		processWith(`args = concat(var.l, var.s)`):                          "expected a list, got a string",
		processWith(`args = ["${var.l}-${member.ip}"]`):                     "must produce a string",
		processWith(`args = ["${var.none}-"]`):                              "null",
		processWith(`args = [file("x")]`):                                   "only in definitions that are read from disk",
		processWith(`args = ["${var.s}%{ for var in peers }.%{ endfor }"]`): "Rename the loop variable",
	} {
		check(Options{}, text, want)
	}
	for given, want := range map[Var]string{
		{"n", "1e9"}: `--var n: invalid value "1e9": expected a number`, {"on", "yes"}: "expected true or false", {"s", "\xff"}: "UTF-8",
		{"l", "a,b"}: `--var 'l=["a", "b"]'`, {"m", "[]"}: "expected an object, got a list", {"non", "1"}: `--var non: variable "non" is not declared. Did you mean`,
	} {
		check(Options{Vars: []Var{given}}, setWith(""), want)
	}
	for text, want := range map[string]string{`n = "3"`: "v:1:5: n: expected a number", "a {\n}": "cannot contain blocks", "n =": "v:1:", "\xff": "UTF-8"} {
		check(Options{VarFiles: []Source{{Name: "v", Data: []byte(text)}}}, setWith(""), want)
	}
}

func TestIncludedFiles(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	dir := filepath.Join(top, "defs")
	for _, err := range []error{
		os.MkdirAll(dir+"/sub", 0o700), os.WriteFile(dir+"/sub/ok", []byte("text\n"), 0o600), os.WriteFile(top+"/outside", nil, 0o600),
		os.WriteFile(dir+"/binary", []byte{0xff}, 0o600), os.WriteFile(dir+"/large", []byte(strings.Repeat("x", maxIncluded+1)), 0o600),
		os.WriteFile(dir+"/limit", []byte(strings.Repeat("x", maxIncluded)), 0o600),
		os.Symlink("../outside", dir+"/out"), os.Symlink("sub/ok", dir+"/in"), syscall.Mkfifo(dir+"/pipe", 0o600),
		os.WriteFile(dir+"/a.hcl", []byte(processWith(`args = [file("sub/ok"), trimspace(file("in"))]`)), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	files, err := Load([]string{dir}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{"text\n", "text"}, onlySet(t, Options{}, files).Spec.Processes[0].Args); d != "" {
		t.Error(d)
	}
	for expr, want := range map[string]string{
		`file("none")`: "args[0]: cannot read " + dir + "/none: no such file", `file("sub")`: "not a regular file", `file("pipe")`: "not a regular file",
		`file("../outside")`: "only files below", `file("out")`: "only files below", `file("` + top + `/outside")`: "only files below",
		`file("binary")`: "UTF-8", `file("large")`: "larger than 1 MiB",
		`length([for i in range(1000) : file("limit")])`: "too much time or memory",
	} {
		if _, diags := Parse(hclIn(dir, processWith("args = ["+expr+"]"))); !strings.Contains(diagnosticText(diags), want) {
			t.Errorf("%s: got %q, want %q", expr, diagnosticText(diags), want)
		}
	}
}
