// Command teller is a member that uses sd_notify. Its argument is a directory DIR. It sends each line of the file DIR/tell
// and then removes the file. It also pings three times per watchdog period, until the file contains the line "silent".
package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

func main() {
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(dir string) error {
	usec, err := strconv.Atoi(os.Getenv("WATCHDOG_USEC"))
	if err != nil {
		return err
	}
	ping := time.NewTicker(time.Duration(usec) * time.Microsecond / 3)
	look := time.NewTicker(20 * time.Millisecond)
	silent := false
	for {
		select {
		case <-ping.C:
			if !silent {
				_ = tell("WATCHDOG=1") // the keeper may be down
			}
		case <-look.C:
		}
		file := filepath.Join(dir, "tell")
		b, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		said := true
		for line := range strings.Lines(string(b)) {
			if line == "silent\n" {
				silent = true
			} else if tell(strings.TrimSpace(line)) != nil {
				said = false // the successor of a killed keeper has no socket yet, so all lines are sent again
			}
		}
		if !said {
			continue
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
}

func tell(line string) error {
	c, err := net.Dial("unixgram", os.Getenv("NOTIFY_SOCKET"))
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write([]byte(line))
	return err
}
