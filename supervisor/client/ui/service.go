package ui

import (
	"supd/supervisor/spec"
)

// service is a service that forwards connections. It has no page of its own, and appears on those of its sets.
type service struct {
	*spec.Service
	Name    string
	Targets []serviceTarget
	pages   []link
}

type serviceTarget struct {
	Member link
	Node   string
}

// addServices skips the services that are only DNS names.
func (c *snapshot) addServices() {
	for i := range c.services {
		o := &c.services[i]
		if o.Status == nil {
			continue
		}

		r := refOf(o.Metadata)
		s := &service{Service: o, Name: r.String()}
		for _, t := range o.Status.Targets {
			s.Targets = append(s.Targets, serviceTarget{ref{r.namespace, t.Member}.link("member"), t.Node})
		}
		for _, name := range o.Status.Sets {
			if set := c.set[ref{r.namespace, name}]; set != nil {
				set.Services = append(set.Services, s)
				s.pages = append(s.pages, set.Link)
			}
		}

		c.service[r] = s
		c.Services = append(c.Services, s)
	}
}
