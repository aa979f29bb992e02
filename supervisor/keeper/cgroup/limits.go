package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/xslices"
)

// Limits bound what a process, its children, Runs and sessions may use together. They are written to its cgroup before
// the fork; if that fails, nothing is started. Zero means no limit.
type Limits struct {
	MemoryMax int64 `json:"memoryMax,omitempty"` // bytes, without swap; beyond it the whole cgroup is killed
	CPUMilli  int64 `json:"cpuMilli,omitempty"`  // thousandths of a CPU
	PidsMax   int64 `json:"pidsMax,omitempty"`   // processes and threads
	IOWeight  int   `json:"ioWeight,omitempty"`  // share of a busy disk, 1 to 10000; the default is 100
}

// The range of I/O weights that the kernel accepts.
const (
	minIOWeight = 1
	maxIOWeight = 10000
)

// Check returns an error for invalid limits. l may be nil.
func (l *Limits) Check() error {
	switch {
	case l == nil:
		return nil
	case l.MemoryMax < 0, l.CPUMilli < 0, l.PidsMax < 0:
		return errors.New("resource limits must not be negative")
	case l.IOWeight != 0 && (l.IOWeight < minIOWeight || l.IOWeight > maxIOWeight):
		return fmt.Errorf("I/O weight %d must be between %d and %d", l.IOWeight, minIOWeight, maxIOWeight)
	}
	return nil
}

// setting is a value for one control file.
type setting struct {
	controller string
	file       string
	value      string
	optional   bool // a kernel may lack the file, if it has another of the same controller
}

// settings are the values to be written, in this order.
func (l *Limits) settings() []setting {
	if l == nil {
		return nil
	}
	var out []setting
	if l.MemoryMax > 0 {
		out = append(out,
			setting{"memory", "memory.oom.group", "1", false}, // a half-killed member is useless
			setting{"memory", "memory.swap.max", "0", true},   // else a limit only makes it slow
			setting{"memory", "memory.max", strconv.FormatInt(l.MemoryMax, 10), false})
	}
	if l.CPUMilli > 0 {
		out = append(out, setting{"cpu", "cpu.max", cpuMax(l.CPUMilli), false})
	}
	if l.PidsMax > 0 {
		out = append(out, setting{"pids", "pids.max", strconv.FormatInt(l.PidsMax, 10), false})
	}
	if l.IOWeight > 0 {
		out = append(out,
			// missing in kernels without CONFIG_BLK_CGROUP_IOCOST
			setting{"io", "io.weight", "default " + strconv.Itoa(l.IOWeight), true},
			setting{"io", "io.bfq.weight", "default " + strconv.Itoa(bfqWeight(l.IOWeight)), true})
	}
	return out
}

// cpuMax returns a quota and its period in microseconds. The kernel rejects a quota below a millisecond and a period
// above a second.
func cpuMax(milli int64) string {
	const shortest, usual, longest = 1_000, 100_000, 1_000_000
	period := int64(usual)
	if milli*usual/1000 < shortest {
		period = longest
	}
	return fmt.Sprintf("%d %d", max(milli*period/1000, shortest), period)
}

// bfqWeight maps a weight to the range of the BFQ scheduler, which has the same default.
func bfqWeight(w int) int {
	if w <= 100 {
		return w
	}
	return 100 + (w-100)*900/(maxIOWeight-100)
}

// Controllers returns the controllers that the limits need.
func (l *Limits) Controllers() []string {
	var out []string
	for _, k := range l.settings() {
		out = xslices.AppendNew(out, k.controller)
	}
	return out
}

// Within returns the limits that the available controllers can enforce, or nil if there are none. It also returns the
// controllers that the other limits need.
func (l *Limits) Within(available []string) (kept *Limits, missing []string) {
	missing = slices.DeleteFunc(l.Controllers(), func(c string) bool { return slices.Contains(available, c) })
	if len(missing) == len(l.Controllers()) {
		return nil, missing
	}
	kept = new(*l)
	for _, c := range missing {
		switch c {
		case "memory":
			kept.MemoryMax = 0
		case "cpu":
			kept.CPUMilli = 0
		case "pids":
			kept.PidsMax = 0
		case "io":
			kept.IOWeight = 0
		}
	}
	return kept, missing
}

// Limit enables the needed controllers down to an existing cgroup, and writes the limits to it.
func (c *Tree) Limit(dir string, l *Limits) error {
	if err := c.enable(filepath.Dir(dir), l.Controllers()); err != nil {
		return err
	}

	lacks := map[string]error{} // by controller; nil: something was written
	for _, k := range l.settings() {
		err := writeControl(filepath.Join(dir, k.file), k.value)
		if k.optional && errors.Is(err, os.ErrNotExist) {
			if _, known := lacks[k.controller]; !known {
				lacks[k.controller] = err
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("cannot limit %s: %w", k.controller, err)
		}
		lacks[k.controller] = nil
	}

	for _, c := range l.Controllers() {
		if lacks[c] != nil {
			return fmt.Errorf("cannot limit %s: the kernel does not support this limit: %w", c, lacks[c])
		}
	}
	return nil
}

// HasOtherLimit reports whether a cgroup bounds memory, cpu or pids in a way that writing l would not replace.
func HasOtherLimit(dir string, l *Limits) bool {
	return slices.ContainsFunc([]string{"memory", "cpu", "pids"}, func(controller string) bool {
		words, err := readControl(filepath.Join(dir, controller+".max"))
		return err == nil && len(words) > 0 && words[0] != "max" && !slices.Contains(l.Controllers(), controller)
	})
}

// enable makes controllers available to the cgroups below dir, from c.top down.
func (c *Tree) enable(dir string, want []string) error {
	if len(want) == 0 {
		return nil
	}
	for _, d := range c.chain(dir) {
		if err := enableIn(d, want); err != nil {
			return err
		}
	}
	return nil
}

// chain lists the cgroups from the top to dir.
func (c *Tree) chain(dir string) []string {
	chain := []string{dir}
	for dir != c.top && dir != "/" {
		dir = filepath.Dir(dir)
		chain = append(chain, dir)
	}
	slices.Reverse(chain)
	return chain
}

// enableIn makes controllers available to the children of one cgroup. It skips those that are already enabled.
func enableIn(dir string, want []string) error {
	on, err := readControl(filepath.Join(dir, "cgroup.subtree_control"))
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(want), func(s string) bool { return slices.Contains(on, s) })
	if len(missing) == 0 {
		return nil
	}

	offered, err := readControl(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		return err
	}
	for _, s := range missing {
		if !slices.Contains(offered, s) {
			return fmt.Errorf("cannot limit %s: cgroup %s does not have the %s controller%s", s, dir, s, elsewhere(s))
		}
	}

	text := "+" + strings.Join(missing, " +")
	err = writeControl(filepath.Join(dir, "cgroup.subtree_control"), text)
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("cannot limit %s: cgroup %s contains processes, so it cannot delegate controllers: %w", strings.Join(missing, ", "), dir, err)
	}
	if err != nil {
		return fmt.Errorf("cannot limit %s: %w", strings.Join(missing, ", "), err)
	}
	return nil
}

// elsewhere explains why the v2 hierarchy lacks a controller, or returns "".
func elsewhere(controller string) string {
	b, err := os.ReadFile("/proc/cgroups")
	if err != nil { // a kernel without v1 has no such file
		return ""
	}
	return controllerAt(string(b), controller)
}

// controllerAt finds a controller in /proc/cgroups: name, hierarchy, cgroups, enabled. Hierarchy 0 is v2's.
func controllerAt(procCgroups, controller string) string {
	if controller == "io" {
		controller = "blkio"
	}
	for line := range strings.Lines(procCgroups) {
		f := strings.Fields(line)
		switch {
		case len(f) != 4 || f[0] != controller:
		case f[3] == "0":
			return ". The controller is disabled on the kernel command line"
		case f[1] != "0":
			return ". The controller is in use by cgroup v1. Boot with these kernel parameters: systemd.unified_cgroup_hierarchy=1 cgroup_no_v1=all"
		}
	}
	return ""
}

// readControl reads the words of a control file.
func readControl(path string) ([]string, error) {
	b, err := os.ReadFile(path)
	return strings.Fields(string(b)), err
}

// writeControl writes a control file with one write. It never creates the file.
func writeControl(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// MemoryEvents are a cgroup's counters since its creation. Limit counts how often its own limit caused an OOM; Kills
// counts its processes killed by any OOM, including the host's.
type MemoryEvents struct{ Limit, Kills int }

// ReadMemoryEvents returns zeros where the kernel does not count.
func ReadMemoryEvents(dir string) MemoryEvents {
	b, err := os.ReadFile(filepath.Join(dir, "memory.events"))
	if err != nil {
		return MemoryEvents{}
	}
	return parseMemoryEvents(string(b))
}

func parseMemoryEvents(text string) MemoryEvents {
	var e MemoryEvents
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.Atoi(value)
		switch {
		case err != nil:
		case name == "oom":
			e.Limit = n
		case name == "oom_kill":
			e.Kills = n
		}
	}
	return e
}
