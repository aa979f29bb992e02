package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

// confirmFlag adds --confirm to a command that the cluster can refuse because of a risk. writeOptions sends its value.
func (a *app) confirmFlag(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&a.confirmed, "confirm", nil, "accept the risks for which a refusal asks you to confirm `NAME`")
}

// printRisks prints the risks of a dry run, or those that a write has confirmed. It prints each only once.
func (a *app) printRisks(risks []client.Risk) {
	for _, risk := range risks {
		label := "risk: "
		if risk.Confirmed {
			label = "confirmed risk: "
		}
		a.noteOnce(label + risk.Advice())
	}
}
