package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/client/ui"
	"supd/supervisor/spec"
)

func (a *app) uiCommand() *cobra.Command {
	var port uint16
	var noBrowser bool
	cmd := &cobra.Command{
		Use:     "ui",
		Aliases: []string{"dashboard"},
		Short:   "Open the cluster dashboard in a browser",
		Long: `Serve the dashboard on 127.0.0.1 until you press Ctrl-C, and print a login URL. The dashboard
shows current problems, their causes and suggested fixes. The URL works once and expires after
one minute. If you open it late or a second time, a new URL is printed. On a desktop, supctl
also opens your browser.

The dashboard acts with your permissions. It shows all namespaces that you can access, or only
the one given with -n. It works on any node, even without quorum. To use it from another computer,
forward the port:

  ssh -t -L 7980:127.0.0.1:7980 HOST supctl ui --port 7980

Exit status: 0 interrupted, 1 port in use, 4 refused, 5 daemon unreachable.`,
		Example: `  supctl ui
  supctl ui --port 7980 --no-browser`,
		Args: noArgs,
	}
	cmd.Flags().Uint16Var(&port, "port", 0, "port to listen on at 127.0.0.1 (default: any free port)")
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "print the URL without opening a browser")
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		c, err := a.clientWith(client.Options{}) // no warnings: the page itself marks stale data
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Problems(cmd.Context(), ""); err != nil {
			if spec.CodeOf(err) == spec.CodeNotFound {
				return spec.Errorf(spec.CodeRefused, "supd at %s is too old for the dashboard. Upgrade it, or connect to a newer node with --addr", c.Addr())
			}
			return err
		}
		open := func(string) {}
		if !noBrowser && urlOpener() != "" {
			dir, err := os.MkdirTemp(visibleToBrowsers(), "supctl-ui-")
			if err != nil {
				return fmt.Errorf("cannot open a browser: %w. Pass --no-browser to only print the URL", err)
			}
			defer os.RemoveAll(dir)
			open = func(address string) {
				if err := openBrowser(dir, address); err != nil {
					a.notef("cannot open a browser: %v. Open the URL manually", err)
				}
			}
		}
		return a.serveUI(cmd.Context(), c, port, open)
	})
	return cmd
}

// serveUI prints every login address, and calls open with the first.
func (a *app) serveUI(ctx context.Context, c *client.Client, port uint16, open func(address string)) error {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
	if err != nil {
		return fmt.Errorf("cannot serve the dashboard: %w. Choose a different --port, or omit it to use any free port", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var printing sync.Mutex
	var first sync.Once
	o := ui.Options{Client: c, Listener: l, Now: a.now, Announce: func(address string) {
		printing.Lock()
		defer printing.Unlock()
		a.printf("%s\n", address)
		if a.unwritten != nil {
			cancel()
			return
		}
		first.Do(func() { open(address) })
	}}
	if a.namespaceGiven {
		o.Namespace = a.namespace
	}

	if os.Getenv("SSH_CONNECTION") != "" {
		a.notef("To reach the dashboard from your own computer, run this command on that computer: ssh -N -L %[1]s:%[1]s HOST", l.Addr())
	}
	a.notef("Open this URL in a browser. It works once and expires after one minute. Press Ctrl-C to stop the dashboard.")
	return ui.New(o).Run(ctx)
}

// visibleToBrowsers returns a directory whose files the browser can open. A browser that is installed as a snap has its
// own /tmp, and can read only the home directory.
func visibleToBrowsers() string {
	if home, err := os.UserHomeDir(); err == nil {
		for _, browser := range []string{"firefox", "chromium", "brave", "opera"} {
			if _, err := os.Lstat("/snap/bin/" + browser); err == nil {
				return home
			}
		}
	}
	return os.TempDir()
}

// urlOpener returns the program that opens a file in the desktop's browser, or "" if there is no desktop.
func urlOpener() string {
	switch {
	case runtime.GOOS == "darwin" && os.Getenv("SSH_CONNECTION") == "":
		return "open"
	case runtime.GOOS != "darwin" && os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "":
		return "xdg-open"
	}
	return ""
}

// openBrowser opens a private file in dir that redirects to address, because other users can read command lines.
func openBrowser(dir, address string) error {
	file := filepath.Join(dir, "login.html")
	if err := os.WriteFile(file, []byte(ui.RedirectPage(address)), 0o600); err != nil {
		return err
	}
	cmd := exec.Command(urlOpener(), file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C must not kill the browser
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}
