package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"supd/supervisor"
	"supd/volumes"
)

// noteShutdownTime bounds how long a hung disk can delay the stop of the members.
const noteShutdownTime = 20 * time.Second

// noteShutdownCommand runs in the unit supd-members and in the imported units of release 0.8.0, which stop members without the daemon.
func noteShutdownCommand() *cobra.Command {
	var member string
	var haveExited bool
	cmd := &cobra.Command{
		Use:    "note-shutdown",
		Short:  "Note which members a shutdown stops, so that no earlier copy of their volumes is used after it",
		Hidden: true,
		Args:   noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return markVolumes(c.Flags(), func(pools *volumes.Pools) error {
				if haveExited {
					return pools.FinishStop(member)
				}
				return pools.BeginStop(member)
			})
		},
	}
	cmd.Flags().StringVar(&member, "member", "", "NAMESPACE/NAME of the only member that stops")
	cmd.Flags().BoolVar(&haveExited, "exited", false, "mark the volumes of the members that the previous call has noted")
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
