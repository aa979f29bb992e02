package server

import (
	"fmt"
	"path"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// The accepted paths are stored with each copy, so their size is limited.
const (
	maxAcceptedPaths  = 64
	maxAcceptedLength = 1024
)

// acceptedPaths validates the paths that a request accepts to leave out. in may be nil.
func acceptedPaths(in *api.CopyAcceptance) (paths state.OutsidePaths, err error) {
	if in == nil {
		return nil, nil
	}
	if len(in.Outside) > maxAcceptedPaths {
		return nil, spec.Errorf(spec.CodeInvalid,
			"--accept-outside takes at most %d paths. Specify a directory that contains several of them", maxAcceptedPaths)
	}

	for _, p := range in.Outside {
		if !path.IsAbs(p) || len(p) > maxAcceptedLength {
			return nil, spec.Errorf(spec.CodeInvalid,
				"invalid value %.60q for --accept-outside: expected an absolute path of at most %d bytes", p, maxAcceptedLength)
		}
		paths = xslices.AppendNew(paths, path.Clean(p))
	}
	return paths, nil
}

// recordedPaths returns the accepted paths for the command of a snapshot or restore. Older nodes could not apply them.
func recordedPaths(v *state.View, accepted state.OutsidePaths) state.OutsidePaths {
	if !v.RecordsAcceptance() {
		return nil
	}
	return accepted
}

// unacceptedProblem returns a clause about the paths that a node would leave out although the user has not accepted that, or "".
func unacceptedProblem(node string, check api.CopyCheck, accepted state.OutsidePaths) string {
	paths := xslices.Filter(check.LeftOut, func(path string) bool { return !accepted.Cover(path) })
	if len(paths) == 0 {
		return ""
	}

	flags := state.OutsidePaths(paths[:min(len(paths), maxAcceptedPaths)]).Flags()
	return "writable data outside the volumes on node " + node + " would not be copied. Keep that data in a volume, or leave it out by adding " + flags
}

// setCopyCheckWarnings is checkWarnings for a snapshot or restore, whose check the nodes may be unable to repeat.
func setCopyCheckWarnings(v *state.View, member string, check api.CopyCheck) []string {
	if check.Coverage != api.CheckedSome || v.RecordsAcceptance() {
		return checkWarnings(member, check)
	}

	check.Coverage = api.CheckedAll
	return append(checkWarnings(member, check), "the volumes of "+member+" have too many files to check now, so their size may be larger than shown, "+
		"and the copy may omit data behind symbolic links. To have all files checked, upgrade supd on all nodes first")
}

// checkWarnings names what the check of a member's volumes has not examined, and what the copy leaves out.
func checkWarnings(member string, check api.CopyCheck) (warnings []string) {
	if len(check.Temporary) > 0 {
		warnings = append(warnings, "the volumes of "+member+" are empty, so "+human.ShortList(check.Temporary)+" may hold its only data, which is not copied. "+
			"After the member's next start or a move, supd keeps those files for 7 days in run/.layers/trash, in the data directory of its current node")
	}
	switch check.Coverage {
	case api.CheckedAll:
	case api.CheckedSome:
		warnings = append(warnings, "the volumes of "+member+" have too many files to check now, so their size may be larger than shown. "+
			"supd checks all files before it copies or stops anything, and cancels the operation if the copy would be incomplete")
	case api.CheckedByOlderNode:
		warnings = append(warnings, "the node of "+member+" runs an older supd, which does not look for data outside the volumes. "+
			"Data behind symbolic links is not copied. To have that checked, upgrade the node first")
	}

	missing := slices.Clone(check.LeftOut)
	for _, path := range check.Omitted {
		missing = xslices.AppendNew(missing, path)
	}
	if len(missing) > 0 {
		warnings = append(warnings, "the copy of "+member+" does not include "+human.ShortList(missing)+". You must copy or restore that data yourself")
	}
	return warnings
}

// moveRisks returns the risks that the check of a move has found. name is the object whose name confirms them.
//
// PostgreSQL's indexes store text in the order that the C library defines. Under another version, a search can miss rows and a unique
// index can admit duplicates, and the server itself only logs a warning.
func moveRisks(name string, p api.MovePlan, check api.CopyCheck) []api.Risk {
	areKnown := check.SortingLibc != "" && check.Libc != ""
	if !areKnown || check.SortingLibc == check.Libc {
		return nil
	}
	return []api.Risk{{
		Reason: api.RiskLibcDiffers,
		Name:   name,
		Harm: fmt.Sprintf("the indexes of %s were built with glibc %s, and node %s has %s, so queries could miss rows and "+
			"unique indexes could admit duplicates until you rebuild the indexes", p.Member, check.SortingLibc, p.Move.To, check.Libc),
		SafeWay: "Move the member to a node with glibc " + check.SortingLibc + ", or restore a dump into a new set",
	}}
}

// diskLoads adds up the space that the copies of one operation need on each disk.
type diskLoads map[string]int64

// add counts a copy to a node. If it does not fit beside the earlier ones, add returns a clause that says so instead.
func (loads diskLoads) add(node string, check api.CopyCheck) string {
	disk := check.Disk
	if disk.ID == "" { // an older node reports only its free space
		disk = api.CopyDisk{ID: node, Needed: check.Bytes, Available: check.Free}
	}

	disks := append([]api.CopyDisk{disk}, check.OtherDisks...)
	for _, disk := range disks {
		total := loads[disk.ID] + disk.Needed
		if check.Free > 0 && total > disk.Available {
			return fmt.Sprintf("the copies on the disk of node %s need %s together, but only %s is available there. Free up space on that node",
				node, human.Bytes(total), human.Bytes(disk.Available))
		}
	}
	for _, disk := range disks {
		loads[disk.ID] += disk.Needed
	}
	return ""
}
