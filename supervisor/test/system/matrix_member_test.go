package system

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"supd/supervisor/keeper"
)

// The members of the crash matrix run this test binary. The arguments of each process show the observer which member and which life (one
// instance of the member, from start to exit) it belongs to. They are matrixMark, the member's word, the role, and the pid of the
// instance's main process. Like many databases, a member takes no lock of its own.
const matrixMark = "supd-matrix"

// These are the kinds of members.
const (
	kindQuiet       = "quiet"       // does nothing
	kindChatty      = "chatty"      // prints numbered lines
	kindForking     = "forking"     // starts and kills children, some in their own sessions
	kindDaemonizing = "daemonizing" // has a worker that has left the session and closed its descriptors
	kindStubborn    = "stubborn"    // ignores SIGTERM
)

var matrixKinds = []string{kindQuiet, kindChatty, kindForking, kindDaemonizing, kindStubborn}

// matrixMain is the members' main function. The command line is MARK WORD ROLE LIFE.
func matrixMain(args []string) int {
	word, role, life := args[0], args[1], args[2]
	switch role {
	case "child", "worker":
		if role == "worker" { // as daemons do
			for fd := 1; fd < 1024; fd++ {
				if fd != keeper.LockFD || os.Getenv("MATRIX_KEEP_LOCK") == "" {
					syscall.Close(fd)
				}
			}
		}
		tick(role, life, func(int) error { return nil })
		return 1
	case "start":
		// After this exec, every child shows the instance in its arguments, even between its fork and its exec.
		err := syscall.Exec("/proc/self/exe", []string{os.Args[0], matrixMark, word, os.Getenv("MATRIX_KIND"), strconv.Itoa(os.Getpid())}, os.Environ())
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if role == kindStubborn {
		signal.Ignore(syscall.SIGTERM)
	}
	if role == kindDaemonizing {
		if err := leave(word, life); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	fmt.Println("begin", life)
	tick(role, life, func(n int) error { return matrixWork(role, word, life, n) })
	return 1
}

// matrixWork does one round of a member's work, which depends on the member's kind.
func matrixWork(role, word, life string, n int) error {
	switch role {
	case kindChatty:
		for i := range 50 {
			if _, err := fmt.Printf("%s %d\n", life, n*50+i); err != nil {
				return err
			}
		}
	case kindForking:
		c := exec.Command("/proc/self/exe", matrixMark, word, "child", life)
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: n%2 == 0}
		if err := c.Start(); err != nil {
			return err
		}
		if n%4 == 0 {
			return nil // this child keeps running
		}
		return errorOnly(c.Process.Kill(), c.Wait())
	}
	return nil
}

// errorOnly returns its first argument. The second is the exit status of a killed child, which is not an error.
func errorOnly(err, _ error) error { return err }

// leave starts a worker in its own session, whose parent exits immediately.
func leave(word, life string) error {
	c := exec.Command("/bin/sh", "-c", `setsid "$0" "$@" & exit 0`, "/proc/"+strconv.Itoa(os.Getpid())+"/exe", matrixMark, word, "worker", life)
	return c.Run()
}

// tick calls f in an endless loop, and writes the life, the role and the round's number to the member's journal. The journal later shows
// whether two instances ran at the same time, even for an overlap that the observer's scans would miss.
func tick(role, life string, f func(n int) error) {
	j, err := os.OpenFile(filepath.Join(os.Getenv("SUP_VOLUME_DATA"), "journal"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	pause := 20 * time.Millisecond
	if role == kindForking {
		pause = 100 * time.Millisecond
	}
	pace := time.NewTicker(pause)
	defer pace.Stop()
	for n := 0; err == nil && (role != "child" || n < 500); n++ {
		if err = f(n); err == nil {
			_, err = fmt.Fprintf(j, "%s %s %d\n", life, role, n)
		}
		<-pace.C
	}
	fmt.Fprintln(os.Stderr, "ends:", err)
}
