package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/test/waittest"
)

// These lists only shorten the quick tests. They never decide whether a test runs.
var (
	// startFirst are the packages whose tests wait for timers. The compiler uses the cores meanwhile, which would be idle at the end of a run.
	startFirst = []string{"./raftstore", "./supervisor/keeper/engine", "./supervisor/server", "./supervisor/test/e2e", "./supervisor/test/system"}

	// notInlined are the libraries that take much longer to compile than their code runs. No program may import one, or it
	// and its importers would be compiled a second time.
	notInlined = []string{
		"go/build", "go/types", "golang.org/x/net/http2", "google.golang.org/grpc/...", "go.yaml.in/yaml/v4/...",
		"github.com/getkin/...", "github.com/google/go-cmp/...", "github.com/hanwen/...", "github.com/santhosh-tekuri/...",
	}
)

// quick runs more tests at once than there are cores, because tests wait more than they work.
func (r *runner) quick(t tier) (err error) {
	dirs := strings.Fields(*packages)
	if *packages == "./..." {
		dirs = slices.Concat(startFirst, dirs)
	}

	env := append(os.Environ(), "GOGC=400") // the tests have small heaps, which they would otherwise collect very often
	if t.unprivileged {
		env = append(env, waittest.ExtraVariable+"=1")
		if dirs, err = r.quickWithoutRoot(); err != nil {
			return err
		}
	}

	compiler, err := filepath.Abs("supervisor/test/scripts/quick-compile.sh")
	if err != nil {
		return err
	}
	args := []string{"test", "-json", "-vet=off", "-p=6", "-parallel=4", "-timeout=1h", `-toolexec=sh "` + compiler + `"`}
	for _, pattern := range notInlined {
		args = append(args, "-gcflags="+pattern+"=-l -dwarf=false")
	}
	if t.allRounds {
		args = append(args, "-skip="+waittest.SlowNames)
		env = append(env, waittest.LongVariable+"=1")
	}

	cmd := exec.Command("go", append(args, dirs...)...)
	cmd.Env = env
	_, err = r.results.follow(cmd, func(result) {})
	return err
}

// quickWithoutRoot runs make test as an ordinary user, and returns the packages with skipped tests. Root repeats whole packages,
// because their other tests also do more as root. For example, the keeper then uses cgroups.
func (r *runner) quickWithoutRoot() (dirs []string, _ error) {
	var output strings.Builder
	cmd := exec.Command(".ci/unprivileged", "make", "test", "V=1", waittest.ExtraVariable+"=1")
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%s: %w", cmd, err)
	}

	if dirs = packagesWithSkips(output.String()); len(dirs) == 0 {
		return nil, fmt.Errorf("%s listed no skipped test, although some tests need root", cmd)
	}
	dirs = append(dirs, "./supervisor/agent") // it skips nothing, but only root can check the owners of its files
	r.results.printf("Repeating as root: %s\n", strings.Join(dirs, " "))
	return dirs, nil
}
