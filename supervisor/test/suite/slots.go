package main

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// slots limits the jobs of a stage that run at the same time. Only release may be called by another goroutine.
type slots struct {
	usual, most int
	cores       *idleCores

	taken int
	ended chan struct{} // has room for every job
}

// take waits until another job may start.
func (s *slots) take() {
	for s.taken >= s.usual {
		select {
		case <-s.ended:
			s.taken--
		case <-time.After(time.Second):
			if s.taken < s.most && s.cores.claim() {
				s.taken++
				return
			}
		}
	}
	s.taken++
}

func (s *slots) release() { s.ended <- struct{}{} }

const (
	// idleWindow is long enough for a new job to boot its hosts, so that its load counts before the next one starts.
	idleWindow = 40 * time.Second
	// idleShare is the part of the processor's time that must have been unused for an additional job.
	idleShare = 0.25
)

// coreTimes is the time that all cores have spent since the boot, in the kernel's ticks.
type coreTimes struct{ unused, total float64 }

// readCoreTimes counts the time of processes with a low priority as unused, because they yield to the tests.
// Waiting for the disk counts as work.
func readCoreTimes() (coreTimes, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return coreTimes{}, err
	}

	var user, nice, system, idle, disk, irq, softIRQ float64
	_, err = fmt.Sscanf(string(text), "cpu %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &disk, &irq, &softIRQ)
	return coreTimes{unused: nice + idle, total: user + nice + system + idle + disk + irq + softIRQ}, err
}

// idleCores grants one additional job, among all stages, for each window in which the cores had time to spare.
type idleCores struct {
	read func() (coreTimes, error)

	mu    sync.Mutex // guards the window's beginning
	since time.Time
	times coreTimes
}

// claim reports whether the caller may start an additional job.
func (c *idleCores) claim() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.since) < idleWindow {
		return false
	}

	now, err := c.read()
	if err != nil {
		fmt.Fprintf(os.Stderr, "Starting no additional job, because the processor's load is unknown: %v\n", err)
		c.since = time.Now()
		return false
	}

	isFirstWindow := c.since.IsZero()
	unused := (now.unused - c.times.unused) / (now.total - c.times.total)
	c.since, c.times = time.Now(), now
	return !isFirstWindow && unused >= idleShare
}
