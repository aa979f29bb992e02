// Command supd-db runs beside a member's database server, and makes the decisions of the built-in Programs.
package main

import (
	"os"

	"supd/supervisor/programs/dbmanager"
)

func main() {
	os.Exit(dbmanager.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
