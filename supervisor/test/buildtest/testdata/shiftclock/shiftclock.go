// These files are added to a program's main package by buildtest.CopyShiftable, and never to a release.
package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// The assembly code uses these variables.
var (
	clockShiftSeconds int64
	realClockGettime  uintptr
)

// wrapClockGettime makes the runtime of this process read its clocks through a function that shifts the wall clock.
func wrapClockGettime()

func init() {
	readClockShift()
	wrapClockGettime()
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			readClockShift()
		}
	}()
}

// readClockShift keeps the last shift if no file has a valid one, as while the file is being written.
func readClockShift() {
	for _, arg := range os.Args {
		if !filepath.IsAbs(arg) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(filepath.Dir(arg), "clock-shift"))
		if err != nil {
			continue
		}
		if shift, err := time.ParseDuration(strings.TrimSpace(string(text))); err == nil {
			atomic.StoreInt64(&clockShiftSeconds, int64(shift/time.Second))
			return
		}
	}
}
