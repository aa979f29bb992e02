package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// imageMode is the value of --images, or "" if the flag was not specified.
type imageMode string

func (m *imageMode) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(m, "images", "image mode of new sets: pull runs the real images, and host runs the nodes' own software (default host)")
}

func (m *imageMode) String() string { return string(*m) }

func (*imageMode) Type() string { return "MODE" }

func (m *imageMode) Set(word string) error {
	mode, ok := spec.ParseImageMode(word)
	if !ok {
		return errors.New("expected pull or host")
	}
	*m = imageMode(mode)
	return nil
}

// set makes the mode the cluster's default, if the flag was specified.
func (m *imageMode) set(ctx context.Context, api *client.Client) (changed bool, err error) {
	if *m == "" {
		return false, nil
	}
	res, err := api.SetImageMode(ctx, string(*m), client.WriteOptions{})
	return err == nil && res.Result != client.Unchanged, err
}
