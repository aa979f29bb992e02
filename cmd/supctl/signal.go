package main

import (
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// signalNumber parses a signal name, or the number of an unnamed signal. It returns 0 for anything else.
func signalNumber(name string) syscall.Signal {
	if s := unix.SignalNum(name); s != 0 {
		return s
	}
	n, err := strconv.Atoi(name)
	if err != nil {
		return 0
	}
	return syscall.Signal(n)
}
