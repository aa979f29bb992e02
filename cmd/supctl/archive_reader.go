package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// The daemon never contacts a repository. A temporary set reads it, under the rules and with the secrets of its namespace.

const (
	readerTimeout = 10 * time.Minute
	maxReaderLog  = 64 << 20
	// readerEnd is the line that follows the reader's output. The reader then sleeps, so that supd does not restart it.
	readerEnd    = "supd-listed"
	readerScript = "/opt/supd-program/lib/supd-db archive list; echo; echo " + readerEnd + "; exec sleep 86400"
)

// readRepository lists a repository through a temporary set, which it always deletes.
func (a *app) readRepository(ctx context.Context, c *client.Client, source *spec.RestoreSpec, image string) (_ spec.ArchiveListing, err error) {
	meta := spec.Meta{Namespace: a.namespace, Name: "archive-list-" + strings.ToLower(rand.Text()[:8])}
	reader := &spec.StatefulSet{APIVersion: spec.APIVersion, Kind: spec.KindStatefulSet, Metadata: meta}
	process := spec.Process{Name: "list", Exec: spec.Exec{Image: image}, Output: spec.OutputFile}

	// A listing is allowed wherever a restore is.
	reader.Spec = spec.StatefulSetSpec{Restore: source, Volumes: []spec.VolumeSpec{{Name: "data"}}, Processes: []spec.Process{process}}
	if _, _, err := c.PutStatefulSet(ctx, reader, client.WriteOptions{DryRun: true}); err != nil {
		return spec.ArchiveListing{}, err
	}

	process.Command = []string{"/bin/sh", "-c", readerScript}
	process.Env, process.Mounts = source.Access()
	for i := range process.Mounts {
		process.Mounts[i].HostPathType = spec.HostDirectory // a mistyped one must not be created
	}
	reader.Spec = spec.StatefulSetSpec{ImageMode: spec.ImagesHost, Processes: []spec.Process{process}}
	defer func() { err = errors.Join(err, a.deleteReader(ctx, c, meta)) }() // an interrupted request may have created it
	if _, _, err := c.PutStatefulSet(ctx, reader, client.WriteOptions{Reason: "supctl archive list"}); err != nil {
		return spec.ArchiveListing{}, err
	}

	output, err := awaitReader(ctx, c, meta)
	if err != nil {
		return spec.ArchiveListing{}, err
	}
	return parseListing(output)
}

func (a *app) deleteReader(ctx context.Context, c *client.Client, meta spec.Meta) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.requestTimeout)
	defer cancel()
	_, err := c.Delete(ctx, client.StatefulSets, meta.Namespace, meta.Name, client.WriteOptions{})
	if err != nil && spec.CodeOf(err) != spec.CodeNotFound {
		return fmt.Errorf("cannot delete the temporary set: %w. Run: supctl delete sts %s", err, meta.Name)
	}
	return nil
}

// awaitReader returns the complete output of the temporary set's member.
func awaitReader(ctx context.Context, c *client.Client, meta spec.Meta) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()

	pending := "it has not started"
	for retry.Pause(ctx, retryPause) {
		output, err := readerOutput(ctx, c, meta)
		if strings.Contains(output, "\n"+readerEnd+"\n") {
			return output, nil
		}
		if err != nil { // a member has no log until it starts
			pending = err.Error()
		}

		s, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, meta.Namespace, meta.Name, client.ReadOptions{})
		switch {
		case err != nil:
			pending = err.Error()
		case s.Status != nil && s.Status.Failure != nil:
			return "", fmt.Errorf("cannot read the repository: %s. Check --from, --secret and --image", s.Status.Failure.Message)
		}
	}

	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "", spec.Errorf(spec.CodeTimeout, "timed out after %s waiting for the set that reads the repository: %s", readerTimeout, pending)
	}
	return "", &commandEnd{exitInterrupted, "supctl: interrupted while reading the repository"}
}

func readerOutput(ctx context.Context, c *client.Client, meta spec.Meta) (string, error) {
	log, err := c.Logs(ctx, meta.Namespace, spec.MemberName(meta.Name, 0), client.LogOptions{Tail: -1})
	if err != nil {
		return "", err
	}
	defer log.Close()
	output, err := io.ReadAll(io.LimitReader(log, maxReaderLog))
	return string(output), err
}

// parseListing finds the listing in the reader's output. Otherwise its last line has the problem.
func parseListing(output string) (listing spec.ArchiveListing, _ error) {
	problem := "the command printed nothing"
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if text, found := strings.CutPrefix(line, "supd-listing: "); found {
			if err := json.Unmarshal([]byte(text), &listing); err != nil {
				return listing, fmt.Errorf("cannot decode the listing of the repository: %w", err)
			}
			return listing, nil
		}
		if line != "" && line != readerEnd {
			problem = strings.TrimPrefix(line, "supd-problem: ")
		}
	}
	if strings.Contains(strings.ToLower(problem), "permission") {
		problem += ". For another database than PostgreSQL, add --image mariadb or --image redis"
	}
	return listing, errors.New("cannot read the repository: " + problem)
}
