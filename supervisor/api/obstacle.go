package api

// Obstacle is a condition on a node that keeps a running member from working, and that its probes do not detect.
type Obstacle struct {
	Reason ObstacleReason `json:"reason"`
	// Epoch is the member's epoch at the time of the observation.
	Epoch   uint64 `json:"epoch"`
	Message string `json:"message"`
	// Command removes the obstacle when it is run on the node. It can be empty.
	Command string `json:"command,omitempty"`
}

// ObstacleReason is the reason under which supctl status lists an obstacle.
type ObstacleReason string

// The kinds of obstacles.
const (
	NotListening   ObstacleReason = "NotListening"
	CommandMissing ObstacleReason = "CommandMissing"
	PingForbidden  ObstacleReason = "PingForbidden"
	PortsBlocked   ObstacleReason = "PortsBlocked"
	UnitEdited     ObstacleReason = "UnitEdited"
	UnitEnabled    ObstacleReason = "UnitEnabled"
)
