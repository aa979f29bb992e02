package explain

import (
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// MoveOf returns a node's unconfirmed move, if there is one.
func (r NodeReport) MoveOf(node string) (api.Move, bool) {
	return xslices.Find(r.Moves, func(m api.Move) bool { return m.Node == node })
}

// moved returns the entry for a node with an unconfirmed move, or nil.
func (l *problemList) moved(node string) *problem {
	m, ok := l.Report.MoveOf(node)
	if !ok {
		return nil
	}
	return l.entry(nodeRef(node), spec.ReasonNodeMoved, func(p *problem) {
		p.Severity = api.SeverityError
		p.Title = node + " has an unconfirmed new address"
		p.Message = m.Risk()
		p.Next = "if the host has moved or the original host is powered off, confirm the move. " +
			"If the new host is a clone, power it off and start supd on the original"
		p.offer(m.Command())
	})
}
