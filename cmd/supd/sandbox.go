package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs"
	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/mountinfo"
)

// classDropIn adapts the unit to the disks of the storage classes. The unit removes it when the daemon has started.
const classDropIn = "/run/systemd/system/supd.service.d/storage-classes.conf"

// sandboxCommand runs before each start of the unit of 0.7.0, whose sandbox makes all disks read-only.
func sandboxCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:    "prepare-sandbox",
		Short:  "Let the systemd unit of 0.7.0 write to the disks of the storage classes",
		Hidden: true,
		Args:   noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := loadConfig(c.Flags())
			if err != nil {
				return err
			}
			return prepareSandbox(c.Context(), cfg.StorageClasses)
		},
	}
	configFlags(cmd.Flags())
	return cmd
}

func prepareSandbox(ctx context.Context, classes configs.StorageClasses) error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	return setDropIn(ctx, sandboxSettings(classes, mountinfo.Parse(string(mounts))))
}

// setDropIn replaces classDropIn, and makes systemd read it.
func setDropIn(ctx context.Context, wanted string) error {
	current, err := os.ReadFile(classDropIn)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if wanted == string(current) {
		return nil
	}

	if err := cmp.Or(durable.MkdirAll(filepath.Dir(classDropIn), 0o755), durable.WriteFile(classDropIn, []byte(wanted), 0o644)); err != nil {
		return fmt.Errorf("cannot adapt the unit to the storage classes: %w", err)
	}
	if err := execCommand(ctx, "systemctl", "daemon-reload"); err != nil {
		return errors.Join(err, os.Remove(classDropIn)) // so that the next start tries again
	}
	return nil
}

// sandboxSettings returns the content of classDropIn, which is empty without classes.
func sandboxSettings(classes configs.StorageClasses, mounts []mountinfo.Mount) (text string) {
	for _, dir := range slices.Sorted(maps.Values(classes)) {
		if _, err := os.Stat(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			continue // the path of a failed disk would keep the unit from starting. The daemon reports the class
		}

		// systemd would mount a subdirectory on itself, and the daemon would then keep a disk that the host has unmounted.
		if point := mountinfo.PointOf(mounts, dir); !slices.Contains([]string{"/", "/home", "/root", "/run", "/tmp", "/usr", "/var"}, point) {
			dir = point
		}
		text += "ReadWritePaths=" + strconv.Quote("-"+strings.ReplaceAll(dir, "%", "%%")) + "\n"
	}
	if text == "" {
		return ""
	}
	return "[Service]\n" + text
}
