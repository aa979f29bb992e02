package supervisor_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"supd/supervisor/test/waittest"
)

const module = "supd/"

// imports lists which of our packages each package may import, beside those of sys, which all may. Names are relative
// to supervisor unless they start with a slash. A package without a line fails the test. Each line must also respect
// the layers of layers_test.go.
var imports = map[string]string{
	"/cmd/supd":              "*",
	"/cmd/supctl":            "*",
	"/cmd/supd-keeper":       "*",
	"/cmd/supd-db":           "programs/dbmanager",
	"/supervisor":            "/configs /volumes daemon node/standin",
	"daemon":                 "*",
	"/raftstore":             "/raftstore/clustertime /raftstore/state spec",
	"/raftstore/clustertime": "spec",
	"/raftstore/state":       "spec",
	"/volumes":               "spec",
	"/netid":                 "spec",
	"/netid/dns":             "/netid /raftstore/state spec",
	"/netid/gossip":          "",
	"/configs":               "core/template spec",
	"/configs/contexts":      "",
	"/configs/monitoring":    "",
	"/configs/definition":    "spec core/closed core/template",
	"/configs/unit":          "spec",

	"spec":      "",
	"pki":       "",
	"api":       "spec",
	"client":    "api spec",
	"client/ui": "client spec",

	"core/alert":    "/raftstore/state api core/explain spec",
	"core/closed":   "spec",
	"core/explain":  "/raftstore/state api core/known core/plan core/policy programs/builtin spec",
	"core/ideal":    "/raftstore/state spec",
	"core/known":    "/raftstore/state api spec",
	"core/lease":    "/raftstore/state",
	"core/plan":     "/raftstore/state spec",
	"core/policy":   "/raftstore/state spec",
	"core/resolve":  "/raftstore/state core/closed core/explain core/policy core/preview programs/builtin spec",
	"core/preview":  "/raftstore/state api core/explain core/ideal core/known core/plan core/policy programs/builtin spec",
	"core/shell":    "spec",
	"core/template": "spec",

	"control": "/raftstore/state api core/known core/lease core/plan spec",

	"server":         "/raftstore/state api client core/alert core/closed core/explain core/known core/policy core/preview core/template pki server/metrics server/openapi core/resolve node/images node/webhook spec",
	"server/metrics": "/raftstore/state api core/explain spec",
	"server/openapi": "api spec",

	"agent":           "/raftstore/state /volumes agent/artifact agent/copier agent/failure agent/forward agent/hooks agent/probe agent/reconcile agent/redact agent/render agent/storage agent/uplink api keeper node/images node/unitproxy spec",
	"agent/artifact":  "/raftstore/state agent/failure agent/render agent/uplink core/policy node/images spec",
	"agent/copier":    "/raftstore/state /volumes agent/failure agent/reconcile agent/render agent/storage agent/uplink api core/preview keeper spec",
	"agent/failure":   "/volumes keeper spec",
	"agent/forward":   "/raftstore/state agent/reconcile agent/uplink programs/builtin keeper keeper/network spec",
	"agent/reconcile": "/raftstore/state /volumes agent/failure agent/probe core/policy keeper programs/builtin spec",
	"agent/render":    "/netid /raftstore/state /volumes agent/failure agent/probe agent/reconcile agent/redact core/policy core/shell core/template keeper programs/builtin programs/dbmanager/wire node/images spec",
	"agent/uplink":    "/raftstore/state agent/reconcile api keeper spec",
	"agent/storage":   "/configs/unit /raftstore/state /volumes agent/failure agent/reconcile agent/render agent/uplink api keeper programs/builtin pki programs/dbmanager/wire node/images spec",
	"agent/hooks":     "/raftstore/state agent/failure agent/probe agent/reconcile agent/render agent/storage core/template keeper programs/builtin programs/dbmanager/wire spec",
	"agent/meter":     "api keeper keeper/cgroup keeper/proc",
	"agent/probe":     "spec",
	"agent/redact":    "",

	"keeper":           "keeper/cgroup keeper/launch keeper/memberlog keeper/network keeper/proc",
	"keeper/archive":   "",
	"keeper/cgroup":    "keeper/proc",
	"keeper/engine":    "keeper keeper/cgroup keeper/guard keeper/launch keeper/memberlog keeper/network keeper/proc",
	"keeper/guard":     "keeper keeper/cgroup keeper/launch keeper/memberlog keeper/network keeper/proc",
	"keeper/launch":    "keeper/network keeper/proc keeper/seccomp",
	"keeper/seccomp":   "",
	"keeper/memberlog": "",
	"keeper/network":   "",
	"keeper/proc":      "",

	"node/hostcheck": "keeper keeper/network node/software spec",
	"node/identity":  "control",
	"node/images":    "spec",
	"node/obstacle":  "/raftstore/state api core/explain core/preview keeper/network node/takeover programs/builtin spec",
	"node/recovery":  "/raftstore /raftstore/state control node/identity pki spec",
	"node/software":  "",
	"node/standin":   "/netid/dns /raftstore/state",
	"node/takeover":  "/configs/unit keeper node/unitproxy spec",
	"node/unitproxy": "/configs/unit keeper keeper/cgroup keeper/proc spec",
	"node/webhook":   "/raftstore/state api core/alert core/explain spec",
	"node/trust":     "/configs /netid/gossip /raftstore/state client pki spec",

	"programs/builtin":               "spec",
	"programs/dbmanager":             "programs/dbmanager/archive programs/dbmanager/listing programs/dbmanager/manager programs/dbmanager/mariadb programs/dbmanager/pgarchive programs/dbmanager/postgres programs/dbmanager/fullarchive programs/dbmanager/redis programs/dbmanager/series programs/dbmanager/settings programs/dbmanager/space",
	"programs/dbmanager/archive":     "programs/dbmanager/catalog programs/dbmanager/manager programs/dbmanager/wire spec",
	"programs/dbmanager/bucket":      "programs/dbmanager/archive programs/dbmanager/catalog",
	"programs/dbmanager/crypt":       "",
	"programs/dbmanager/catalog":     "spec",
	"programs/dbmanager/listing":     "programs/dbmanager/archive programs/dbmanager/catalog programs/dbmanager/pgarchive programs/dbmanager/fullarchive spec",
	"programs/dbmanager/pgarchive":   "programs/dbmanager/archive programs/dbmanager/bucket programs/dbmanager/catalog programs/dbmanager/manager programs/dbmanager/pgwal programs/dbmanager/postgres programs/dbmanager/space spec",
	"programs/dbmanager/series":      "programs/dbmanager/archive programs/dbmanager/manager",
	"programs/dbmanager/settings":    "programs/dbmanager/manager programs/dbmanager/wire",
	"programs/dbmanager/space":       "keeper/proc programs/dbmanager/archive spec",
	"programs/dbmanager/pgwal":       "programs/dbmanager/catalog",
	"programs/dbmanager/fullarchive": "programs/dbmanager/archive programs/dbmanager/bucket programs/dbmanager/catalog programs/dbmanager/crypt programs/dbmanager/space spec",
	"programs/dbmanager/redis":       "programs/dbmanager/archive programs/dbmanager/manager programs/dbmanager/settings programs/dbmanager/space programs/dbmanager/wire spec",
	"programs/dbmanager/manager":     "programs/dbmanager/wire",
	"programs/dbmanager/mariadb":     "programs/dbmanager/manager programs/dbmanager/settings programs/dbmanager/wire spec",
	"programs/dbmanager/postgres":    "programs/dbmanager/manager programs/dbmanager/wire",
	"programs/dbmanager/wire":        "",

	// The simulation decides with the product's own pure code.
	"test/sim": "/raftstore/clustertime /raftstore/state agent/failure agent/probe agent/reconcile core/lease core/plan keeper spec test/clocktest",
}

// heavy names the packages that may import each heavy library. The wiring in cmd and daemon has no exemption.
var heavy = map[string][]string{
	"github.com/hashicorp/raft":                  {"raftstore"},
	"github.com/hashicorp/raft-boltdb":           {"raftstore"},
	"github.com/hashicorp/raft-wal":              {"raftstore"},
	"go.etcd.io/bbolt":                           {"raftstore"},
	"github.com/hashicorp/memberlist":            {"netid/gossip"},
	"github.com/klauspost/compress":              {"supervisor/agent/artifact", "supervisor/programs/dbmanager/pgarchive", "supervisor/node/images"},
	"github.com/aws":                             {"supervisor/programs/dbmanager/bucket"},
	"oras.land/oras-go/v2":                       {"supervisor/node/images"},
	"github.com/containerd/containerd/v2":        {"supervisor/node/images"},
	"github.com/mikelolasagasti/xz":              {"supervisor/agent/artifact"},
	"github.com/jackc/pgx/v5":                    {"supervisor/programs/dbmanager/postgres"},
	"github.com/go-sql-driver/mysql":             {"supervisor/programs/dbmanager/mariadb"},
	"github.com/gomodule/redigo":                 {"supervisor/programs/dbmanager/redis"},
	"github.com/miekg/dns":                       {"netid/dns"},
	"github.com/spf13/viper":                     {"configs"},
	"github.com/spf13/cobra":                     {"cmd/supd", "cmd/supctl", "supervisor/sys/manpage"},
	"github.com/hashicorp/hcl/v2":                {"configs", "configs/definition", "supervisor/core/template"},
	"github.com/zclconf/go-cty":                  {"configs", "configs/definition", "supervisor/core/template"},
	"go.yaml.in/yaml/v3":                         {"configs", "configs/contexts", "configs/definition"},
	"github.com/jedib0t/go-pretty":               {"cmd/supctl"},
	"mvdan.cc/sh/v3":                             {"supervisor/core/shell"},
	"golang.org/x/term":                          {"cmd/supctl", "cmd/supd"},
	"github.com/vishvananda/netlink":             {"supervisor/keeper/network"},
	"github.com/mdlayher/netlink":                {"supervisor/keeper/network"},
	"github.com/google/nftables":                 {"supervisor/keeper/network"},
	"github.com/prometheus":                      {"supervisor/server/metrics"},
	"google.golang.org/grpc":                     {"supervisor/agent/probe"},
	"github.com/hashicorp/go-immutable-radix/v2": {"raftstore/state"},
	"github.com/hanwen/go-fuse/v2":               {"supervisor/test/powertest"},
}

// frugal lists the packages that may import only the standard library and the given modules.
var frugal = map[string][]string{
	"supervisor/keeper":           {"golang.org/x/sys"},
	"supervisor/keeper/cgroup":    {"golang.org/x/sys"},
	"supervisor/keeper/engine":    {"golang.org/x/sys"},
	"supervisor/keeper/guard":     {"golang.org/x/sys"},
	"supervisor/keeper/launch":    {"golang.org/x/sys"},
	"supervisor/keeper/memberlog": {"golang.org/x/sys"},
	"supervisor/keeper/proc":      {"golang.org/x/sys"},
	"supervisor/sys/boottime":     {"golang.org/x/sys"},
	"supervisor/sys/quota":        {"golang.org/x/sys"},
	"supervisor/sys/timerslack":   {"golang.org/x/sys"},
	"supervisor/sys/sdnotify":     {},
	// It is part of the keeper's binary.
	"supervisor/keeper/archive": {},
	"supervisor/sys/build":      {},
	"supervisor/sys/durable":    {},
	"supervisor/sys/flock":      {},
	"supervisor/sys/mountinfo":  {},
	"supervisor/spec":           {},
	"supervisor/pki":            {},
	"supervisor/core/plan":      {},
	"volumes":                   {"golang.org/x/sys"},
}

type pkg struct {
	ImportPath   string
	Dir          string
	GoFiles      []string
	TestGoFiles  []string
	XTestGoFiles []string
	Imports      []string
}

func (p pkg) name() string { return strings.TrimPrefix(p.ImportPath, module) }

// packages returns the module's packages.
func packages(t *testing.T) []pkg {
	t.Helper()
	ps, err := listPackages()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return ps
}

var listPackages = sync.OnceValues(func() (ps []pkg, err error) {
	cmd := exec.Command("go", "list", "-e", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles,Imports", "supd/...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p pkg
		if err := dec.Decode(&p); err != nil {
			return nil, err
		}
		ps = append(ps, p)
	}
	return ps, nil
})

// short returns the name of one of our packages as the table of imports has it.
func short(importPath string) string {
	if name, ok := strings.CutPrefix(importPath, module+"supervisor/"); ok {
		return name
	}
	return "/" + strings.TrimPrefix(importPath, module)
}

// ours returns the short names of the packages of this module that p imports outside its tests.
func (p pkg) ours() []string {
	var names []string
	for _, imp := range p.Imports {
		if strings.HasPrefix(imp, module) {
			names = append(names, short(imp))
		}
	}
	return names
}

// within reports whether a package is one of the folders, or lies below one.
func within(name string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(f string) bool { return name == f || strings.HasPrefix(name, f+"/") })
}

func TestImportsFollowTheTable(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		name := short(p.ImportPath)
		allowed, ok := imports[name]
		if !ok {
			if !within(name, "sys", "test") {
				t.Errorf("package %s is not in the table of imports", name)
			}
			continue
		}
		for _, imp := range p.ours() {
			if allowed != "*" && !within(imp, "sys") && !slices.Contains(strings.Fields(allowed), imp) {
				t.Errorf("%s imports %s, but may only import: %s", name, imp, allowed)
			}
		}
	}
}

func TestHeavyLibrariesHaveOneHome(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		for _, imp := range p.Imports {
			for lib, homes := range heavy {
				if (imp == lib || strings.HasPrefix(imp, lib+"/")) && !slices.Contains(homes, p.name()) {
					t.Errorf("%s imports %s, whose home is %v", p.name(), imp, homes)
				}
			}
			libs, isFrugal := frugal[p.name()]
			first, _, _ := strings.Cut(imp, "/")
			if isFrugal && strings.Contains(first, ".") && !slices.ContainsFunc(libs, func(l string) bool { return strings.HasPrefix(imp, l+"/") }) {
				t.Errorf("%s imports %s; beside the standard library it may use %v", p.name(), imp, libs)
			}
		}
	}
}

// pure packages take nothing from a clock, a random source, the environment, or
// goroutines: the same log must give the same state everywhere.
var pure = []string{"/raftstore/state", "spec", "core", "agent/reconcile", "sys/human", "sys/xslices"}

var impureImports = []string{"os", "math/rand", "math/rand/v2", "crypto/rand", "net/http", "os/exec", "runtime", "syscall", "sync/atomic"}

var impureCalls = map[string][]string{
	"time": {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"},
}

func TestPurePackagesArePure(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		if !within(short(p.ImportPath), pure...) {
			continue
		}
		for _, imp := range p.Imports {
			if slices.Contains(impureImports, imp) {
				t.Errorf("%s imports %s", p.name(), imp)
			}
		}
		each(t, p, p.GoFiles, func(at token.Position, n ast.Node) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && slices.Contains(impureCalls[x.Name], n.Sel.Name) {
					t.Errorf("%s: %s.%s in a pure package", at, x.Name, n.Sel.Name)
				}
			case *ast.GoStmt:
				t.Errorf("%s: a goroutine in a pure package", at)
			}
		})
	}
}

func TestTestsDoNotSleep(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, p := range packages(t) {
		each(t, p, slices.Concat(p.TestGoFiles, p.XTestGoFiles), func(at token.Position, n ast.Node) {
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "Sleep" {
				if x, ok := s.X.(*ast.Ident); ok && x.Name == "time" && !bubbled(at.Filename) {
					t.Errorf("%s: a test sleeps; wait for a condition instead", at)
				}
			}
		})
	}
}

// bubbled reports whether a file uses testing/synctest, where sleeping takes no time.
func bubbled(file string) bool {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == strconv.Quote("testing/synctest") })
}

func TestNothingIsLeftToDo(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	words := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "being " + "written"}
	for _, p := range packages(t) {
		for _, f := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, f), nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				t.Errorf("%s: %v", f, err)
				continue
			}
			for _, g := range file.Comments {
				for _, w := range words {
					if strings.Contains(g.Text(), w) {
						t.Errorf("%s/%s: a comment contains %s", p.name(), f, w)
					}
				}
			}
		}
		each(t, p, p.GoFiles, func(at token.Position, n ast.Node) {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) != 1 {
				return
			}
			fn, isIdent := call.Fun.(*ast.Ident)
			text, isLit := call.Args[0].(*ast.BasicLit)
			if isIdent && isLit && fn.Name == "panic" && strings.Contains(text.Value, words[3]) {
				t.Errorf("%s: this panic is a stub", at)
			}
		})
	}
}

// each walks the syntax of files.
func each(t *testing.T, p pkg, files []string, visit func(token.Position, ast.Node)) {
	t.Helper()
	fset := token.NewFileSet()
	for _, f := range files {
		file, err := parser.ParseFile(fset, filepath.Join(p.Dir, f), nil, parser.SkipObjectResolution)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", f, err)
			}
			continue
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if n != nil {
				visit(fset.Position(n.Pos()), n)
			}
			return true
		})
	}
}
