package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
)

// The configuration is read first, because it names the socket. Both stages together stay below 30 seconds.
const (
	reportConfigTimeout = 4 * time.Second
	reportPartsTimeout  = 20 * time.Second
	// reportKillTimeout is how long a part may outlast its deadline. No signal ends a process that waits for a hung disk.
	reportKillTimeout = time.Second
)

// reportPart describes one file of a report. Its function may return text together with an error.
type reportPart struct {
	name string
	read func(context.Context) (string, error)
}

// reportFile is the result of a reportPart.
type reportFile struct {
	name, text string
	err        error
}

func (a *app) reportCommand() *cobra.Command {
	var configFile string
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Write an archive to attach to a bug report",
		Long: `Write supd-report-TIME.tar.gz into the current directory, and print its name. It has this host's
versions, database packages, mounts, configuration and checks, the cluster's status and events,
the journals of supd's units, and the daemon's goroutines. Its definitions lack their commands,
files, variables, settings and access rules. It has no secrets or logs of members, but it has
names, labels, paths and error messages, so read it before you publish it. Run it as root.

The command takes at most 30 seconds, and needs neither a quorum nor a running daemon. It lists
what it could not collect, also in the archive's missing.txt.

Exit status: 0 if the archive was written, 1 if not, 2 for invalid usage.`,
		Example: "  supd report",
		Args:    noArgs,
		RunE:    func(c *cobra.Command, _ []string) error { return a.report(c.Context(), configFile) },
	}
	cmd.Flags().StringVar(&configFile, "config", "", "the daemon's configuration file, if it is not the default one")
	return cmd
}

func (a *app) report(ctx context.Context, configFile string) error {
	now := time.Now().UTC().Truncate(time.Second)
	name := "supd-report-" + now.Format("20060102-150405")

	config := collectPart(ctx, configPart(configFile), reportConfigTimeout)
	parts := slices.Concat(hostParts(configFile), daemonParts(reportSocket(config, configFile)))
	files := make([]reportFile, len(parts))
	var collecting sync.WaitGroup
	for i, part := range parts {
		collecting.Go(func() { files[i] = collectPart(ctx, part, reportPartsTimeout) })
	}
	collecting.Wait()

	files = append(files, config)
	missing := listMissing(files)
	files = append(files, reportFile{name: "missing.txt", text: missing})
	if err := saveReport(name, now, files); err != nil {
		return fmt.Errorf("cannot write the report: %w. Run supd report in another directory", err)
	}

	if missing != "" {
		fmt.Fprint(a.stderr, "These parts are missing or incomplete:\n", missing)
	}
	fmt.Fprintln(a.stderr, "The report contains names, addresses, paths and error messages. Read it before you share it.")
	_, err := fmt.Fprintln(a.stdout, name+".tar.gz")
	return err
}

// collectPart abandons a part that does not return after its timeout.
func collectPart(ctx context.Context, part reportPart, timeout time.Duration) reportFile {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	timedOut := fmt.Errorf("no result within %s", timeout)

	done := make(chan reportFile, 1)
	go func() {
		text, err := part.read(ctx)
		if err != nil && ctx.Err() != nil {
			err = timedOut
		}
		done <- reportFile{name: part.name, text: text, err: err}
	}()

	select {
	case file := <-done:
		return file
	case <-time.After(timeout + reportKillTimeout):
		return reportFile{name: part.name, err: timedOut}
	}
}

// listMissing returns one line for each cause, with the files that it affects.
func listMissing(files []reportFile) string {
	namesByCause := map[string][]string{}
	for _, file := range files {
		if file.err != nil {
			cause := shareable(file.err.Error())
			namesByCause[cause] = append(namesByCause[cause], file.name)
		}
	}

	var lines []string
	for cause, names := range namesByCause {
		lines = append(lines, strings.Join(names, ", ")+": "+cause+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// saveReport writes NAME.tar.gz with the files that are not empty. It replaces no file and follows no link, because root
// may run it in a shared directory.
func saveReport(name string, now time.Time, files []reportFile) error {
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&packed)
	archive := tar.NewWriter(compressor)
	for _, file := range files {
		if file.text == "" {
			continue
		}
		if err := archive.WriteHeader(&tar.Header{Name: name + "/" + file.name, Mode: 0o600, Size: int64(len(file.text)), ModTime: now}); err != nil {
			return err
		}
		if _, err := io.WriteString(archive, file.text); err != nil {
			return err
		}
	}
	if err := errors.Join(archive.Close(), compressor.Close()); err != nil {
		return err
	}

	out, err := os.OpenFile(name+".tar.gz", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = packed.WriteTo(out)
	if err := errors.Join(err, out.Close()); err != nil {
		return errors.Join(err, os.Remove(out.Name()))
	}
	return nil
}
