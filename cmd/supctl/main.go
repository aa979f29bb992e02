// Command supctl is the command-line client for supd. It applies definitions, shows and explains the state of the
// cluster, and waits for changes to complete.
package main

import "os"

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }
