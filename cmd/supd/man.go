package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor"
	"supd/supervisor/keeper/engine"
	"supd/supervisor/sys/build"
	"supd/supervisor/sys/manpage"
)

// manCommand prints supd's manual page, or the keeper's, whose binary cannot print one.
func (a *app) manCommand() *cobra.Command {
	page := manpage.Page{Section: 8, Version: build.Version(), SeeAlso: []string{"supctl(1)", supervisor.KeeperName + "(8)"}}
	cmd := page.Command()
	ofKeeper := cmd.Flags().Bool("keeper", false, "print the manual page of "+supervisor.KeeperName+" instead")
	ofSupd := cmd.RunE
	cmd.Args = noArgs
	cmd.Example = "  supd man > supd.8\n  supd man --keeper > supd-keeper.8"
	cmd.RunE = func(c *cobra.Command, args []string) error {
		if !*ofKeeper {
			return ofSupd(c, args)
		}
		var help strings.Builder
		engine.Main([]string{"help"}, &help, io.Discard)
		page.SeeAlso = []string{"supd(8)", "supctl(1)"}
		_, err := io.WriteString(a.stdout, page.OfText(supervisor.KeeperName, "supervise the member processes of a host", help.String()))
		return err
	}
	return cmd
}
