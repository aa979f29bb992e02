package unit

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"supd/supervisor/spec"
)

// resource is a per-process limit. title is its name in /proc/PID/limits.
type resource struct {
	name, title string
	parse       func(string) (uint64, error)
}

var resources = []resource{
	{"as", "address space", parseSize},
	{"core", "core file size", parseSize},
	{"cpu", "cpu time", parseSeconds},
	{"data", "data size", parseSize},
	{"fsize", "file size", parseSize},
	{"locks", "file locks", parseCount},
	{"memlock", "locked memory", parseSize},
	{"msgqueue", "msgqueue size", parseSize},
	{"nice", "nice priority", parseNiceLimit},
	{"nofile", "open files", parseCount},
	{"nproc", "processes", parseCount},
	{"rss", "resident set", parseSize},
	{"rtprio", "realtime priority", parseCount},
	{"rttime", "realtime timeout", func(text string) (uint64, error) { return parseAmount(text, timeUnits, "us") }},
	{"sigpending", "pending signals", parseCount},
	{"stack", "stack size", parseSize},
}

func parseSeconds(text string) (uint64, error) {
	microseconds, err := parseAmount(text, timeUnits, "s")
	if microseconds == infinity {
		return infinity, err
	}
	return (microseconds + 1e6 - 1) / 1e6, err
}

// parseNiceLimit reads a signed number as a nice value, and any other as the kernel's limit.
func parseNiceLimit(text string) (uint64, error) {
	if !strings.ContainsAny(text, "+-") {
		return parseCount(text)
	}
	nice, err := between(-20, 19)(text)
	return uint64(20 - nice), err
}

func parseCPUQuota(text string) (string, error) {
	number, isPercentage := strings.CutSuffix(text, "%")
	percent, err := strconv.ParseFloat(number, 64)
	if err != nil || !isPercentage || percent <= 0 {
		return "", errors.New("expected a percentage")
	}
	return strconv.FormatFloat(math.Ceil(percent*10)/1000, 'f', -1, 64), nil
}

type rlimit struct{ soft, hard uint64 }

func (r resource) parsePair(text string) (rlimit, error) {
	first, second, _ := strings.Cut(text, ":")
	soft, softErr := r.parse(first)
	hard, hardErr := r.parse(cmp.Or(second, first))
	if softErr == nil && hardErr == nil && soft > hard {
		return rlimit{}, errors.New("the soft limit exceeds the hard limit")
	}
	return rlimit{soft, hard}, cmp.Or(softErr, hardErr)
}

// ceiling returns the highest limit that the host grants. systemd lowers a limit to that, while supd would refuse to start.
func (h Host) ceiling(r resource) uint64 {
	const usualOpenFiles = "1048576"

	text := ""
	if h.withholds("SYS_RESOURCE") {
		text = h.fact("/proc/self/limits", `Max `+r.title+` +\w+ +(\d+)`)
	} else if r.name == "nofile" {
		text = cmp.Or(h.fact("/proc/sys/fs/nr_open", `(\d+)`), usualOpenFiles)
	}
	if limit, err := parseCount(text); err == nil {
		return limit
	}
	return infinity
}

// limits translates the resource limits. A definition has one value for each, so lower soft limits need the returned wrapper.
func (c *conversion) limits(p *spec.Process) (wrapper []string) {
	var l spec.Limits
	wrapper = c.rlimits(&l)

	if bytes, found := parsed(c, "MemoryMax", parseSize); found && bytes != infinity {
		l.Memory = spec.Quantity(formatSize(bytes))
	}
	if tasks, _ := parsed(c, "TasksMax", parseCount); tasks != infinity {
		l.Pids = int64(tasks)
	}
	l.CPU, _ = parsed(c, "CPUQuota", parseCPUQuota)
	l.IOWeight, _ = parsed(c, "IOWeight", between(1, 10000))
	if nice, found := parsed(c, "Nice", between(-20, 19)); found {
		l.Nice = &nice
	}

	if score, found := parsed(c, "OOMScoreAdjust", between(-1000, 1000)); score < 0 && c.Host.withholds("SYS_RESOURCE") {
		c.warn(c.last("OOMScoreAdjust"), "not translated, because root lacks CAP_SYS_RESOURCE on this host")
	} else if found {
		l.OOMScore = &score
	}

	if !reflect.ValueOf(l).IsZero() {
		p.Limits = &l
	}
	return wrapper
}

func (c *conversion) rlimits(l *spec.Limits) (wrapper []string) {
	others := map[string]spec.IntOrString{}
	for _, r := range resources {
		key := "Limit" + strings.ToUpper(r.name)
		limit, found := lastValid(c, c.all(key), r.parsePair)
		if !found {
			continue
		}

		if most := c.Host.ceiling(r); limit.hard > most {
			limit.hard = most
			c.warn(c.last(key), "the limit is lowered to %d, which is the most that this host grants", most)
		}
		if limit.soft < limit.hard {
			wrapper = append(wrapper, fmt.Sprintf("--%s=%d:", r.name, limit.soft))
		}

		switch {
		case r.name == "nofile":
			l.Nofile = limit.hard
		case limit.hard == infinity:
			others[r.name] = "unlimited"
		default:
			others[r.name] = spec.IntOrString(strconv.FormatUint(limit.hard, 10))
		}
	}

	if len(others) > 0 {
		l.Rlimits = others
	}
	if len(wrapper) == 0 {
		return nil
	}
	return append([]string{"/usr/bin/prlimit"}, wrapper...)
}
