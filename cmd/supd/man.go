package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor"
	"supd/supervisor/keeper/engine"
	"supd/supervisor/programs/dbmanager"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/manpage"
)

// manCommand prints supd's manual page, or that of the keeper or supd-db, whose binaries cannot print one.
func (a *app) manCommand() *cobra.Command {
	page := manpage.Page{Section: 8, Version: build.Version(), SeeAlso: []string{"supctl(1)", supervisor.KeeperName + "(8)", dbmanager.Name + "(8)"}}
	cmd := page.Command()
	ofKeeper := cmd.Flags().Bool("keeper", false, "print the manual page of "+supervisor.KeeperName+" instead")
	ofDBManager := cmd.Flags().Bool("db", false, "print the manual page of "+dbmanager.Name+" instead")
	ofSupd := cmd.RunE
	cmd.Args = noArgs
	cmd.Example = "  supd man > supd.8\n  supd man --keeper > supd-keeper.8"
	cmd.RunE = func(c *cobra.Command, args []string) error {
		var name, summary string
		var help strings.Builder
		switch {
		case *ofKeeper:
			name, summary = supervisor.KeeperName, "supervise the member processes of a host"
			engine.Main([]string{"help"}, &help, io.Discard)
		case *ofDBManager:
			name, summary = dbmanager.Name, "work for the built-in Programs of databases"
			dbmanager.Main([]string{"--help"}, nil, &help, io.Discard)
		default:
			return ofSupd(c, args)
		}

		page.SeeAlso = []string{"supd(8)", "supctl(1)"}
		_, err := io.WriteString(a.stdout, page.OfText(name, summary, help.String()))
		return err
	}
	return cmd
}
