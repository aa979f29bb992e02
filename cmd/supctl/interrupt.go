package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"supd/supervisor/spec"
)

// cleanupTimeout is how long an interrupted command may take to return. Only a command that is stuck in I/O needs that long.
const cleanupTimeout = 2 * time.Second

// runUntil runs a command and cancels it at the first signal. It then waits for the command until grace has passed or
// a second signal arrives, but not if the command is reading input. In those cases it returns the shell's exit status
// for the signal, and the process must exit.
func (a *app) runUntil(signals <-chan os.Signal, grace time.Duration, args []string) int {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	a.reading = new(atomic.Bool)
	done := make(chan int, 1)
	go func() { done <- a.run(ctx, args) }()

	var got os.Signal
	select {
	case status := <-done:
		return status
	case got = <-signals:
	}

	cancel()
	if !a.reading.Load() {
		select {
		case status := <-done:
			return status
		case <-signals:
		case <-time.After(grace):
		}
	}

	number, _ := got.(syscall.Signal)
	return exitSignalled + int(number)
}

// awaitInput marks a read that cannot be canceled, until done is called.
func (a *app) awaitInput() (done func()) {
	if a.reading == nil {
		return func() {}
	}
	a.reading.Store(true)
	return func() { a.reading.Store(false) }
}

// canAsk reports whether standard input is a terminal.
func (a *app) canAsk() bool { return isTerminal(a.stdin) }

// ask prints a prompt and returns the line that the user types.
func (a *app) ask(prompt string) (string, error) {
	defer a.awaitInput()()
	if _, err := io.WriteString(a.stderr, printable(prompt)); err != nil {
		return "", spec.Errorf(spec.CodeInternal, "cannot prompt for confirmation: %v", err)
	}
	line, err := bufio.NewReader(a.stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", spec.Errorf(spec.CodeInternal, "cannot read the confirmation: %v", err)
	}
	return strings.TrimSpace(line), nil
}
