package copier

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/agent/storage"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// A copy is complete or refused: if a member has writable data that the copy would not include, the user must accept each
// such path. The request, the beginning of every pass, and the end of a first pass all check that. A snapshot or a restore
// leaves the member beside that data, so it only warns about the incidental findings.

// finding is writable data that a copy would not include.
type finding struct {
	// path is the value of --accept-outside that accepts the finding.
	path string
	// clause says how the member reaches the data.
	clause string
	// incidental means that the data is in a hostPath or a temporary directory, and is not known to be a database's.
	incidental bool
}

// splitIncidental separates the findings that refuse a snapshot or a restore from those that only cause a warning.
func splitIncidental(found []finding) (essential, incidental []finding) {
	for _, f := range found {
		if f.incidental {
			incidental = append(incidental, f)
		} else {
			essential = append(essential, f)
		}
	}
	return essential, incidental
}

// outsideData returns the findings for one source of member m. If ctx ends first, it returns some of them and ctx's error.
func (c *Copier) outsideData(ctx context.Context, v *state.View, m *state.Member, vol *state.Volume, s volumes.Source) ([]finding, error) {
	rd := c.lastRenderer(v, m)

	var found []finding
	if memberStays := vol.Phase == spec.VolumeRetained && rd.Part.Member != nil; !memberStays {
		found = hostPathFindings(rd.Part.Template)
	}
	for _, mountPoint := range s.Mounts {
		clause := fmt.Sprintf("another file system is mounted at %q in volume %s", mountPoint, vol.Name())
		found = append(found, finding{path: filepath.Join(s.Data, mountPoint), clause: clause})
	}

	serverData, err := storage.DataOutsideVolumes(rd)
	if err != nil {
		return nil, err
	}
	found = append(found, serverFindings(rd.Part.Template, serverData)...)

	views := programViews(rd, vol, s)
	links, err := linkFindings(ctx, views, vol, s)
	unreported := xslices.Filter(s.LinkFiles, func(file volumes.LinkFile) bool { return !slices.Contains(serverData, file.Target) })
	tables, tablesErr := linkFileFindings(ctx, views, vol, unreported)
	return slices.Concat(found, links, tables), cmp.Or(err, tablesErr)
}

// serverFindings returns the paths that a built-in Program has reported. A path in a hostPath is accepted by that hostPath.
func serverFindings(t *spec.Template, paths []string) (found []finding) {
	for _, path := range paths {
		f := finding{path: path, clause: "the server has data in " + path}
		for _, process := range t.Processes {
			for _, mount := range process.Mounts {
				if mount.HostPath != "" && spec.Covers(mount.MountPath, path) {
					f.path = mount.HostPath
				}
			}
		}
		found = append(found, f)
	}
	return found
}

// hostPathFindings returns the writable hostPath mounts, except sockets and other files that store nothing.
func hostPathFindings(t *spec.Template) (found []finding) {
	for _, program := range t.Execs() {
		for _, mount := range program.Mounts {
			if !mount.MayHoldData() {
				continue
			}
			if info, err := os.Stat(mount.HostPath); err != nil || storesData(info.Mode()) {
				clause := "the member can write to the hostPath " + mount.HostPath
				found = append(found, finding{path: mount.HostPath, clause: clause, incidental: true})
			}
		}
	}
	return found
}

// storesData reports whether a file is a regular file, a directory or a block device.
func storesData(mode fs.FileMode) bool {
	return mode.IsRegular() || mode.IsDir() || mode.Type() == fs.ModeDevice
}

// databaseLink matches the links by which PostgreSQL and MariaDB reach their tablespaces, logs and tables. It covers a
// server that no built-in Program watches.
var databaseLink = regexp.MustCompile(`(^|/)(pg_tblspc/[^/]+|pg_wal|pg_xlog)$|\.(ibd|MYD|MYI|MAD|MAI)$`)

// linkFindings returns the symbolic links of a source through which a program can write outside its volumes.
func linkFindings(ctx context.Context, views []*programView, vol *state.Volume, s volumes.Source) (found []finding, err error) {
	data := canonical(s.Data)
	for _, link := range s.Links {
		for _, view := range views {
			for _, path := range view.pathsOf(filepath.Join(data, link)) {
				target, err := view.outsideTarget(ctx, path)
				if err != nil {
					return found, err
				}
				if target != "" {
					clause := fmt.Sprintf("the symbolic link %q in volume %s leads to %s", link, vol.Name(), target)
					incidental := view.incidental.Cover(target) && !databaseLink.MatchString(link)
					found = append(found, finding{path: target, clause: clause, incidental: incidental})
				}
			}
		}
	}
	return found, nil
}

// linkFileFindings is linkFindings for link files. It also covers a server that no built-in Program has started.
func linkFileFindings(ctx context.Context, views []*programView, vol *state.Volume, files []volumes.LinkFile) (found []finding, err error) {
	for _, file := range files {
		for _, view := range views {
			target, err := view.outsideTarget(ctx, file.Target)
			if err != nil {
				return found, err
			}
			if target != "" {
				clause := fmt.Sprintf("the link file %q in volume %s leads to %s", file.Path, vol.Name(), target)
				found = append(found, finding{path: target, clause: clause})
			}
		}
	}
	return found, nil
}

// maxNamed is how many paths a refusal names.
const maxNamed = 10

// refuseOutside returns a fault that names the findings which the user has not accepted, or nil if there are none.
func refuseOutside(node string, found []finding, accepted state.OutsidePaths) error {
	var paths state.OutsidePaths
	var clauses []string
	for _, f := range found {
		switch {
		case accepted.Cover(f.path) || paths.Cover(f.path):
		case len(paths) == maxNamed:
			clauses = xslices.AppendNew(clauses, "there are more such paths")
		default:
			paths = append(paths, f.path)
			clauses = append(clauses, f.clause)
		}
	}
	if len(paths) == 0 {
		return nil
	}

	// The flags precede the details, because the message of a failed pass is shortened.
	message := fmt.Sprintf("writable data outside the volumes on node %s would not be copied. Keep that data in a volume, or leave it out by adding %s (%s)",
		node, paths.Flags(), strings.Join(clauses, "; "))
	return &fault{Kind: permanent, Message: spec.Plain(message)}
}

// leftOut returns the accepted paths that have findings.
func leftOut(found []finding, accepted []string) []string {
	return xslices.Filter(accepted, func(path string) bool {
		return slices.ContainsFunc(found, func(f finding) bool { return state.OutsidePaths{path}.Cover(f.path) })
	})
}

// pathsOf returns the paths that accept all findings.
func pathsOf(found []finding) (paths state.OutsidePaths) {
	for _, f := range found {
		if !paths.Cover(f.path) {
			paths = append(paths, f.path)
		}
	}
	return paths
}
