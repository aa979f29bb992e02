package manager

// NoticeConnections means that the server will soon refuse new clients.
const NoticeConnections = "connections"

// A notice about a limit begins at nearPercent, and ends below clearPercent. The gap keeps a figure that hovers around one
// threshold from writing to the cluster's log at each check.
const (
	nearPercent  = 90
	clearPercent = 80
)

// Usage is how much of a limited resource is in use. Limit is 0 if there is none.
type Usage struct{ Used, Limit int64 }

// NoteUsage adds, keeps or removes the notice about a limit.
func (n Notices) NoteUsage(word string, usage Usage) {
	percent := float64(nearPercent)
	if n.Has(word) {
		percent = clearPercent
	}
	n.Set(word, usage.Limit > 0 && 100*float64(usage.Used) >= percent*float64(usage.Limit))
}

// NoteFull records that the server has refused a connection for lack of room.
func (n Notices) NoteFull() { n.Set(NoticeConnections, true) }
