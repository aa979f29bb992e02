// Command floor is the least that a supervisor in Go can do: floor N PROGRAM starts the program N times, and again
// whenever one ends.
package main

import (
	"log"
	"os"
	"strconv"
	"syscall"
)

func main() {
	missing, err := strconv.Atoi(os.Args[1])
	for err == nil {
		if missing > 0 {
			missing--
			_, err = syscall.ForkExec(os.Args[2], os.Args[2:], &syscall.ProcAttr{Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setsid: true}})
		} else {
			missing++
			_, err = syscall.Wait4(-1, nil, 0, nil)
		}
	}
	log.Fatal(err)
}
