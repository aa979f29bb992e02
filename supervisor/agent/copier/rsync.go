package copier

import (
	"slices"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/volumes"
)

// Each node builds the arguments of its own rsync from its own View. The destination runs the client, and the source runs
// what that client would have started over ssh. The two lists must agree in every option that affects rsync's protocol.

const rsyncName = "rsync"

// offer is the source's first message. rsync's stream follows, unless the offer has a Fault.
type offer struct {
	Fault *fault `json:"fault,omitempty"`
	// Bytes and Length are as in volumes.Source.
	Bytes  int64 `json:"bytes"`
	Length int64 `json:"length"`
	api.Ownership
	// Comparison is omitted by a node of release 0.3.0.
	Comparison *comparison `json:"comparison,omitempty"`
}

// sparse reports whether the source has enough holes for the option --sparse, which slows rsync down.
func (o offer) sparse() bool { return o.Length-o.Bytes > o.Bytes/100 }

// verdict is the source's last message. Without a Fault, its rsync has succeeded and the pass was still due after that.
type verdict struct {
	Fault *fault `json:"fault,omitempty"`
	// History is set after a final pass.
	History volumes.History `json:"history,omitzero"`
	// After a pass beside the member, Baseline replaces that of the offer, and Remaining is the next pass's comparison.Length.
	Baseline  string `json:"baseline,omitempty"`
	Remaining int64  `json:"remaining,omitempty"`
}

// senderArgs returns the source's command line. bwLimit is in bytes per second, and 0 means no limit.
func senderArgs(dir string, s volumes.Source, o offer, bwLimit int64) []string {
	options := "-lHgDtpAXr"
	if o.Comparison.Checksum {
		options += "c"
	}
	// The letters after "e." are the client's features. These are the ones of rsync 3.2.0, so any later client has them.
	args := []string{rsyncName, "--server", "--sender", options + "e.iLsfxCIv", "--inplace"}
	switch {
	case o.Numeric:
		args = append(args, "--owner", "--numeric-ids")
	case len(o.Users) > 0:
		args = append(args, "--owner")
	}
	if len(s.Mounts) > 0 { // the user has agreed to leave them out
		args = append(args, "--one-file-system")
	}
	if s.SkipLostFound {
		args = append(args, "--exclude=/lost+found")
	}
	if bwLimit > 0 {
		args = append(args, "--bwlimit="+strconv.FormatInt(max(bwLimit>>10, 1), 10))
	}
	return append(args, ".", dir+"/")
}

// bwLimit returns a volume's share of its move's limit. There is no limit while a member waits for the copy.
func bwLimit(v *state.View, task state.CopyTask) int64 {
	m := task.Member
	move, copies := task.Target.Copy.Retained, v.RetainedCopies(m.Namespace, m.Set, m.Ordinal)
	if !task.Final {
		move, copies = m.Move, v.CopiesOf(m)
	}
	if move == nil || move.Limits.BWLimit == 0 {
		return 0
	}
	return max(move.Limits.BWLimit/int64(len(copies)), 1)
}

// receiverScript returns a script that runs its arguments in the directory $0, with the link as descriptor 3. --inplace
// cannot update files that their owner may not write to, so the script changes their modes, and rsync restores them.
func receiverScript(existing volumes.Prepared) string {
	const run = `exec "$@" 3<&0 </dev/null >&2`
	if existing.ReadOnly {
		return `cd "$0" && chmod -R u+rwX . && ` + run
	}
	return `cd "$0" && ` + run
}

// remoteShell takes the place of ssh. It ignores its arguments and connects rsync to descriptor 3.
const remoteShell = `sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3' link`

// receiverArgs returns the destination's command line. Unless the offer is numeric or has several users, files belong
// to the user that runs it, even if that is root.
func receiverArgs(dir string, o offer, user receiver, existing volumes.Prepared) []string {
	owners := []string{"--no-owner", "--no-super"}
	switch {
	case o.Numeric:
		owners = []string{"--numeric-ids"}
	case len(o.Users) > 0:
		owners = []string{"--owner"}
	}
	args := slices.Concat(
		[]string{"sh", "-c", receiverScript(existing), dir, rsyncName, "-aHAX"}, owners,
		[]string{"--inplace", "--delete", "--blocking-io", "--rsh", remoteShell},
	)
	if o.Comparison.Checksum {
		args = append(args, "--checksum")
	}
	if user.borrowed {
		args = append(args, "--chmod=Fug-s")
	}
	if o.sparse() {
		args = append(args, "--sparse", "--no-whole-file") // before 3.2.4, --sparse corrupts data unless the default is repeated
	}
	return append(args, "source:.", ".")
}
