// Command supd is the daemon that runs on each host of a cluster.
package main

import (
	"os"
	"path/filepath"
	"runtime"

	"supd/supervisor"
	"supd/supervisor/keeper/archive"
	"supd/supervisor/keeper/engine"
	"supd/supervisor/node/images"
	"supd/supervisor/programs/dbmanager"
)

// The daemon keeps other goroutines off its main thread. Linux delivers SIGTERM to that thread even while it waits for a
// hung disk, and stop-unit waits for its exit. Only a call during initialization is certain to run on that thread.
func init() {
	if len(os.Args) > 1 && os.Args[1] == "run" {
		runtime.LockOSThread()
	}
}

func main() {
	if filepath.Base(os.Args[0]) == supervisor.KeeperName {
		if len(os.Args) > 1 && (os.Args[1] == "pack" || os.Args[1] == "unpack") { // the remote end of supctl cp
			os.Exit(archive.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
		}
		os.Exit(engine.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	if filepath.Base(os.Args[0]) == dbmanager.Name {
		os.Exit(dbmanager.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	if len(os.Args) == 2 && os.Args[1] == images.UnpackCommand { // the keeper starts it for the daemon
		os.Exit(images.UnpackMain(os.Stdin, os.Stderr))
	}
	os.Exit(run(hideTokens(os.Args[1:]), os.Stdout, os.Stderr))
}
