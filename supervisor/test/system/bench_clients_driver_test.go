package system

import (
	"bufio"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"supd/supervisor/test/waittest"
)

// driverClient is a run of testdata/hosts/shared/drivers.sh on the outside host.
type driverClient struct {
	driver   string
	at       endpoint
	settings []string
	stop     func()

	mu        sync.Mutex // guards the fields below
	commits   []time.Time
	lastError string
}

func (c *driverClient) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("%s at %s:%d with %q (last message: %s)", c.driver, c.at.host, c.at.port, c.settings, c.lastError)
}

// startClient runs a client until its stop function is called.
func (f *failoverBench) startClient(driver string, at endpoint, settings ...string) *driverClient {
	f.b.Helper()
	args := append([]string{"sh", "/root/hosts/shared/drivers.sh", driver, at.host, strconv.Itoa(at.port)}, settings...)
	command := f.lab.Command(outsideHost, args...)
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the kernel's autogroups would otherwise give all clients one share of the CPU
	out, err := command.StdoutPipe()
	if err == nil {
		command.Stderr = command.Stdout
		err = command.Start()
	}
	if err != nil {
		f.b.Fatal(err)
	}

	c := &driverClient{driver: driver, at: at, settings: settings}
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.record(lines.Text())
		}
	})
	c.stop = sync.OnceFunc(func() {
		_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL) // an error means that the client has already exited
		reader.Wait()
		_ = command.Wait() // it reports the signal
	})
	f.b.Cleanup(c.stop)
	return c
}

func (c *driverClient) record(line string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if line == "committed" {
		c.commits = append(c.commits, time.Now())
	} else if line != "" {
		c.lastError = line
	}
}

// commitsAround returns the last commit before a time, and the first one after it. A missing commit is the zero time.
func (c *driverClient) commitsAround(t time.Time) (before, after time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, _ := slices.BinarySearchFunc(c.commits, t, time.Time.Compare)
	if i > 0 {
		before = c.commits[i-1]
	}
	if i < len(c.commits) {
		after = c.commits[i]
	}
	return before, after
}

// longestGap returns the longest time between two commits.
func (c *driverClient) longestGap() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return longestGapIn(c.commits, time.Time{})
}

// awaitCommits waits until each client has committed after a time.
func awaitCommits(clients []*driverClient, since time.Time, patience time.Duration) error {
	return waittest.RetryOften(patience, func() error {
		for _, c := range clients {
			if _, after := c.commitsAround(since); after.IsZero() {
				return fmt.Errorf("%s has not committed within %s", c, patience)
			}
		}
		return nil
	})
}
