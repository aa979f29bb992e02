// Command floor is the smallest possible supervisor in Go. floor N PROGRAM starts the program N times, and restarts each copy when it
// exits. With floor N PROGRAM CGROUP DIR, each start also gets a cgroup below CGROUP, a mount and a UTS namespace, and four empty files in
// DIR, which are neither synced nor mounted.
package main

import (
	"log"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

func main() {
	missing, err := strconv.Atoi(os.Args[1])
	for n := 0; err == nil; n++ {
		if missing > 0 {
			missing--
			err = start(n)
		} else {
			missing++
			_, err = syscall.Wait4(-1, nil, 0, nil)
		}
	}
	log.Fatal(err)
}

func start(n int) (err error) {
	sys := &syscall.SysProcAttr{Setsid: true}
	if len(os.Args) > 3 {
		for _, name := range []string{"log", "lock", "record", "hosts"} {
			if err := os.WriteFile(filepath.Join(os.Args[4], name+strconv.Itoa(n)), nil, 0o600); err != nil {
				return err
			}
		}
		dir := filepath.Join(os.Args[3], strconv.Itoa(n))
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		if sys.CgroupFD, err = syscall.Open(dir, syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0); err != nil {
			return err
		}
		defer syscall.Close(sys.CgroupFD)
		sys.UseCgroupFD, sys.Cloneflags = true, syscall.CLONE_NEWNS|syscall.CLONE_NEWUTS
	}
	_, err = syscall.ForkExec(os.Args[2], os.Args[2:3], &syscall.ProcAttr{Files: []uintptr{0, 1, 2}, Sys: sys})
	return err
}
