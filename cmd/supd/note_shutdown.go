package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"supd/supervisor"
	"supd/supervisor/node/takeover"
	"supd/volumes"
)

// noteShutdownTime bounds how long a hung disk can delay the stop of the members.
const noteShutdownTime = 20 * time.Second

// noteShutdownCommand runs in the unit supd-members and in imported units, which stop members without the daemon.
func noteShutdownCommand() *cobra.Command {
	var member string
	cmd := &cobra.Command{
		Use:    takeover.NoteCommand,
		Short:  "Mark the volumes of the running members, so that no earlier copy is used after the shutdown",
		Hidden: true,
		Args:   noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return markVolumes(c.Flags(), func(pools *volumes.Pools) error { return pools.EndAll(member) })
		},
	}
	cmd.Flags().StringVar(&member, "member", "", "NAMESPACE/NAME of the only member that stops")
	configFlags(cmd.Flags())
	return cmd
}

// markVolumes calls mark for the pools of the daemon's configuration.
func markVolumes(flags *pflag.FlagSet, mark func(*volumes.Pools) error) error {
	cfg, err := loadConfig(flags)
	if err != nil {
		return err
	}
	pools, err := supervisor.OpenPools(cfg)
	if err != nil {
		return err
	}

	done := make(chan error, 1)
	go func() { done <- mark(pools) }()
	select {
	case err := <-done:
		return err
	case <-time.After(noteShutdownTime):
		return errors.New("cannot mark the volumes, because a disk does not respond. The members stop anyway")
	}
}
