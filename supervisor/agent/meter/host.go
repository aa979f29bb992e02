package meter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"supd/supervisor/api"
)

// host measures the whole host.
type host struct{ cpu cpuCounter }

func (h *host) measure(context.Context) (api.NodeStats, error) {
	stat, statErr := os.ReadFile("/proc/stat")
	meminfo, memErr := os.ReadFile("/proc/meminfo")
	if err := errors.Join(statErr, memErr); err != nil {
		return api.NodeStats{}, fmt.Errorf("cannot read the host's CPU and memory usage: %w", err)
	}
	return h.parse(string(stat), string(meminfo), time.Now())
}

func (h *host) parse(stat, meminfo string, now time.Time) (api.NodeStats, error) {
	var user, nice, system, idle, iowait, irq, softirq time.Duration
	_, cpuErr := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq)
	total, totalErr := numberAfter(meminfo, "MemTotal:")
	available, availableErr := numberAfter(meminfo, "MemAvailable:")
	if err := errors.Join(cpuErr, totalErr, availableErr); err != nil {
		return api.NodeStats{}, fmt.Errorf("cannot parse /proc/stat and /proc/meminfo: %w", err)
	}
	h.cpu = h.cpu.add((user+nice+system+irq+softirq)*tick, now)
	cpus := strings.Count(stat, "\ncpu")
	return api.NodeStats{
		CPUs: cpus, CPUMilli: min(h.cpu.milli, 1000*int64(cpus)), // ticks are coarse
		MemoryBytes: (total - available) << 10, MemoryTotalBytes: total << 10,
	}, nil
}

// numberAfter reads the number in the line that begins with key.
func numberAfter(text, key string) (n int64, err error) {
	_, rest, _ := strings.Cut("\n"+text, "\n"+key)
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("expected a number after %q", key)
	}
	return n, nil
}
