package spec

// Kinds of long-running operations.
const (
	WorkStart     = "start"
	WorkStop      = "stop"
	WorkRollout   = "rollout"
	WorkRestart   = "restart"
	WorkReload    = "reload"
	WorkScaleDown = "scale-down"
	WorkDeletion  = "deletion"
	WorkDrain     = "drain"
	WorkMove      = "move"
	WorkRebuild   = "rebuild"
)

// Progress is the progress of a long-running operation, counted in members.
type Progress struct {
	What  string `json:"what"`
	Done  int    `json:"done"`
	Total int    `json:"total"`
}
