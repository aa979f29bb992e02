package state

// ProgramReport is what a node has observed about a member's built-in Programs and images. Each path is the first of its kind. A
// stopped member keeps its last report.
type ProgramReport struct {
	// OldScripts means that the member runs scripts that its next start will replace.
	OldScripts bool `json:"oldScripts,omitempty"`
	// AtRisk is a path with data that the server will not find after a restart or a reboot.
	AtRisk string `json:"atRisk,omitempty"`
	// RescueIn names the process in which program-data can move that data into the volume, if it can.
	RescueIn string `json:"rescueIn,omitempty"`
	// Kept is the path on the node of data that an earlier start left outside the volumes.
	Kept string `json:"kept,omitempty"`
	// Warning describes a problem that did not prevent the server's start.
	Warning string `json:"warning,omitempty"`
	// Archive describes why the server cannot use the repository of the set's archive.
	Archive string `json:"archive,omitempty"`
	// Unchecked means that the node has repeatedly failed to check the server's locations.
	Unchecked bool `json:"unchecked,omitempty"`
	// InLayer is the largest directory with data that a process has written into its image's root file system.
	InLayer string `json:"inLayer,omitempty"`
	// KeptLayer is the path on the node of such data from an earlier start.
	KeptLayer string `json:"keptLayer,omitempty"`
}
