package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// hostProcess is what /proc shows about a process.
type hostProcess struct {
	cmdline string
	env     []string
	cwd     string // identifies the programs that overwrite their environment with their title
}

// isIn reports whether an argument, a volume variable or the working directory of the process is below dir.
func (p hostProcess) isIn(dir string) bool {
	mark := dir + "/"
	hasVolume := slices.ContainsFunc(p.env, func(entry string) bool {
		return strings.HasPrefix(entry, "SUP_VOLUME_") && strings.Contains(entry, mark)
	})
	return strings.Contains(p.cmdline, mark) || hasVolume || strings.HasPrefix(p.cwd, mark)
}

// isOn reports whether the process runs on a node of the cluster in dir. A member that has changed its node still sees its volumes
// at their first paths, so its paths would assign it to the former node. SUP_NODE therefore decides if the process has it.
func (p hostProcess) isOn(dir, node string) bool {
	for _, entry := range p.env {
		if own, found := strings.CutPrefix(entry, "SUP_NODE="); found {
			return own == node && p.isIn(dir)
		}
	}
	return p.isIn(filepath.Join(dir, node))
}

// processesIn returns the command lines of the processes that belong to a directory, by PID.
func processesIn(dir string) (map[int]string, error) {
	return findProcesses(func(p hostProcess) bool { return p.isIn(dir) })
}

// processesOn returns the command lines of the processes of one node of the cluster in dir, by PID.
func processesOn(dir, node string) (map[int]string, error) {
	return findProcesses(func(p hostProcess) bool { return p.isOn(dir, node) })
}

func findProcesses(matches func(hostProcess) bool) (map[int]string, error) {
	entries, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}

	found := map[int]string{}
	for _, entry := range entries {
		pid, _ := strconv.Atoi(filepath.Base(entry))
		cmdline, err := os.ReadFile(entry + "/cmdline")
		if err != nil || pid == os.Getpid() {
			continue // the process has exited, or is this test
		}
		environ, _ := os.ReadFile(entry + "/environ") // an unreadable process is not part of the cluster
		cwd, _ := os.Readlink(entry + "/cwd")

		p := hostProcess{
			cmdline: strings.ReplaceAll(string(cmdline), "\x00", " "),
			env:     strings.Split(string(environ), "\x00"),
			cwd:     cwd,
		}
		if matches(p) {
			found[pid] = p.cmdline
		}
	}
	return found, nil
}
