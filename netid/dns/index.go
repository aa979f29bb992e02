package dns

import (
	"sync"

	"supd/raftstore/state"
)

// index maps each service to the sets that it governs in one View, which saves a scan of all sets. It is built on first
// use.
type index struct {
	view *state.View
	once sync.Once
	sets map[string][]*state.Set // by "namespace/service"
}

// index returns the index for v. Two concurrent queries may each create one.
func (s *Server) index(v *state.View) *index {
	x := s.newest.Load()
	if x == nil || x.view != v {
		x = &index{view: v}
		s.newest.Store(x)
	}
	return x
}

func (x *index) governs(namespace, service string) []*state.Set {
	x.once.Do(func() {
		x.sets = map[string][]*state.Set{}
		for s := range x.view.Sets("") {
			for _, service := range x.view.ServicesOf(s) {
				k := s.Meta.Namespace + "/" + service
				x.sets[k] = append(x.sets[k], s)
			}
		}
	})
	return x.sets[namespace+"/"+service]
}
