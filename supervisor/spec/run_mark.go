package spec

// RunMark is the last start or stop of its member that a volume's directory has seen.
type RunMark struct {
	Epoch uint64 `json:"epoch"`
	Ended bool   `json:"ended,omitempty"`
}

// Before reports whether other was made later.
func (m RunMark) Before(other RunMark) bool {
	if m.Epoch != other.Epoch {
		return m.Epoch < other.Epoch
	}
	return !m.Ended && other.Ended
}
