package spec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Changes names the differences between two templates that need a restart: "process main: command, env", "volumes", ...
// It leaves out the values, which may be long or secret. Templates with the same hash differ at most in Notified.
func (t Template) Changes(other Template) []string {
	a, b := t.restartFields().tree(), other.restartFields().tree()
	var out []string
	for _, k := range unionKeys(a, b) {
		if bytes.Equal(a[k], b[k]) {
			continue
		}
		switch k {
		case "processes":
			out = append(out, namedChanges("process", a[k], b[k])...)
		case "init":
			out = append(out, namedChanges("init step", a[k], b[k])...)
		case "artifacts":
			out = append(out, namedChanges("artifact", a[k], b[k])...)
		case "shape":
			out = append(out, shapeChanges(t.Shape, other.Shape)...)
		default:
			out = append(out, cmp.Or(setFields[k].label, k))
		}
	}

	if len(out) == 0 && t.Notified() != other.Notified() {
		out = append(out, "notify probes")
	}
	return out
}

// Followed lists the differences between two templates that take effect without a restart: the changed fields of each
// process that exists in both.
func (t Template) Followed(other Template) map[string][]string {
	out := map[string][]string{}
	for _, p := range t.Processes {
		for _, q := range other.Processes {
			if p.Name != q.Name {
				continue
			}
			a, b := p.liveFields(), q.liveFields()
			for _, k := range unionKeys(a, b) {
				if !bytes.Equal(a[k], b[k]) {
					out[p.Name] = append(out[p.Name], k)
				}
			}
		}
	}
	return out
}

// liveFields returns the fields of a process whose changes take effect without a restart.
func (p Process) liveFields() map[string]json.RawMessage {
	only := Process{Hooks: p.Hooks, Backups: p.Backups, Stop: p.Stop, Restart: p.Restart}
	from, to := p.Probes(), only.Probes()
	for i := range from {
		*to[i].At = *from[i].At
	}
	tree, _ := byName(Template{Processes: []Process{only}}.tree()["processes"])
	return tree[""]
}

// restartFields returns the template with only the fields whose change needs a restart.
func (t Template) restartFields() Template {
	c := t
	c.Archive = t.Archive.location()
	c.Images = nil
	c.Configuration = nil
	c.Processes = make([]Process, len(t.Processes))
	for i, p := range t.Processes {
		for _, k := range p.Probes() {
			*k.At = nil
		}
		p.Hooks = nil
		p.Backups = nil
		p.Stop = Stop{}
		p.Restart = Restart{}
		c.Processes[i] = p
	}

	c.Init = slices.Clone(t.Init)
	for i, s := range c.Init {
		if s.Timeout != nil && *s.Timeout == NoInitTimeout { // removing the default timeout must not restart members
			c.Init[i].Timeout = new(DefaultInitTimeout)
		}
	}

	if t.Shape != nil {
		shape := Shape{Service: t.Shape.Service, Volumes: []VolumeSpec{}}
		for _, name := range t.Shape.volumeNames() {
			shape.Volumes = append(shape.Volumes, VolumeSpec{Name: name})
		}
		c.Shape = &shape
	}
	return c
}

func (t Template) tree() map[string]json.RawMessage {
	var out map[string]json.RawMessage
	if err := json.Unmarshal(mustMarshal(t), &out); err != nil {
		panic("spec: cannot unmarshal template: " + err.Error())
	}
	return out
}

func unionKeys[V any](a, b map[string]V) []string {
	all := map[string]V{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return slices.Sorted(maps.Keys(all))
}

// namedChanges compares lists of objects that have names.
func namedChanges(what string, a, b json.RawMessage) []string {
	was, order := byName(a)
	is, orderNow := byName(b)
	var out []string
	for _, name := range unionKeys(was, is) {
		switch x, y := was[name], is[name]; {
		case x == nil:
			out = append(out, what+" "+name+" added")
		case y == nil:
			out = append(out, what+" "+name+" removed")
		default:
			fields := xslices.Filter(unionKeys(x, y), func(k string) bool { return !bytes.Equal(x[k], y[k]) })
			if len(fields) > 0 {
				out = append(out, fmt.Sprintf("%s %s: %s", what, name, strings.Join(fields, ", ")))
			}
		}
	}

	if len(out) == 0 && !slices.Equal(order, orderNow) {
		out = append(out, what+" order")
	}
	return out
}

func byName(list json.RawMessage) (map[string]map[string]json.RawMessage, []string) {
	out := map[string]map[string]json.RawMessage{}
	var order []string
	var items []map[string]json.RawMessage
	if len(list) == 0 {
		return out, nil
	}
	if err := json.Unmarshal(list, &items); err != nil {
		panic("spec: cannot unmarshal template: " + err.Error())
	}
	for _, it := range items {
		name := strings.Trim(string(it["name"]), `"`)
		out[name], order = it, append(order, name)
	}
	return out, order
}

func shapeChanges(a, b *Shape) []string {
	if a == nil || b == nil || (a.Service != b.Service && !slices.Equal(a.volumeNames(), b.volumeNames())) {
		return []string{"volumes or serviceName"}
	}
	if a.Service != b.Service {
		return []string{"serviceName"}
	}
	return []string{"volumes"}
}
