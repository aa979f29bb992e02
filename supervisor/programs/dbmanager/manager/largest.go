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
	// noticeLargest names the largest part of the data directory, and the one that has grown the most, for the alerts about its disk.
	noticeLargest = "largest"
	// baselineFile has the sizes of the parts from when the disk began to run short.
	baselineFile = "sizes.json"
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

	var detail string
	if margin := min(space.Total/4, 16<<30); space.Free < margin {
		detail, err = c.describeGrowth(ctx, dir, margin/20)
	} else {
		err = Remove(c.Path(baselineFile))
	}
	if err != nil {
		return err
	}
	return c.UpdateNotices(ctx, func(notices Notices) { notices.SetDetail(noticeLargest, detail) })
}

// describeGrowth compares a directory with its first measurement.
func (c *Call) describeGrowth(ctx context.Context, dir string, noise int64) (string, error) {
	sizes, err := measureParts(ctx, os.DirFS(dir))
	if err != nil {
		return "", err
	}

	var baseline partSizes
	if err := ReadJSON(c.Path(baselineFile), &baseline); err != nil {
		return "", err
	}
	if baseline == nil {
		return sizes.largest(), WriteJSON(c.Path(baselineFile), sizes)
	}
	return sizes.describe(baseline, noise), nil
}

// partSizes has the bytes of a directory's entries. Numbered files count together, under a pattern.
type partSizes map[string]int64

func (s partSizes) largest() string {
	return slices.MaxFunc(slices.Sorted(maps.Keys(s)), func(a, b string) int { return cmp.Compare(s[a], s[b]) })
}

// describe names the largest part, and the one that has grown the most. It ignores growth up to noise.
func (s partSizes) describe(baseline partSizes, noise int64) string {
	growth := partSizes{}
	for part, size := range s {
		growth[part] = size - baseline[part]
	}

	switch grown := growth.largest(); {
	case growth[grown] <= noise:
		return s.largest()
	case grown == s.largest():
		return grown + ", which has also grown the most"
	default:
		return s.largest() + ", but " + grown + " has grown the most"
	}
}

func measureParts(ctx context.Context, dir fs.FS) (partSizes, error) {
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()

	sizes := partSizes{"": 0}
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
	return sizes, err
}
