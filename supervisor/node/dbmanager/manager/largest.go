package manager

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"supd/supervisor/sys/durable"
)

const (
	// noticeLargest names the largest part of the data directory, for the alerts about its disk.
	noticeLargest = "largest"
	// measureLimit leaves most of the command's time for the server's other limits.
	measureLimit = time.Second
)

// fileNumber ends the name of each file of a log.
var fileNumber = regexp.MustCompile(`\.[0-9]+$`)

// noteLargest begins well before a disk is full, because the notice needs space too.
func (c *Call) noteLargest(ctx context.Context) error {
	dir, err := ReadText(c.Path("data-directory"))
	if err != nil || dir == "" {
		return err
	}
	space, err := durable.SpaceOf(dir)
	if err != nil {
		return err
	}

	var part string
	if isFilling := space.Free < min(space.Total/4, 16<<30); isFilling {
		if part, err = largestPart(ctx, os.DirFS(dir)); err != nil {
			return err
		}
	}
	return c.UpdateNotices(ctx, func(notices Notices) { notices.SetDetail(noticeLargest, part) })
}

// largestPart returns the name of a directory's largest entry, or a pattern for numbered files, which count together.
func largestPart(ctx context.Context, dir fs.FS) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()

	sizes := map[string]int64{"": 0}
	err := fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() { // the server removes files meanwhile, and cannot read lost+found
			return ctx.Err()
		}
		if file, err := entry.Info(); err == nil {
			top, _, _ := strings.Cut(path, "/")
			sizes[fileNumber.ReplaceAllString(top, ".*")] += file.Size()
		}
		return ctx.Err()
	})
	return slices.MaxFunc(slices.Sorted(maps.Keys(sizes)), func(a, b string) int { return cmp.Compare(sizes[a], sizes[b]) }), err
}
