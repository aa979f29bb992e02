package system

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// TestLongChanges changes every field of a definition on a running set of three members. It reads only /proc to check that the plan
// predicted which members restart and in which order, and that at most one member was down at a time.
func TestLongChanges(t *testing.T) {
	waittest.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("NOT TESTED: a change of every field: not root")
	}
	t.Parallel()
	const side = 4 // number of sets that are changed concurrently
	dir := t.TempDir()
	word := filepath.Base(filepath.Dir(dir))
	dev := startDev(t, dir, "--nodes", "1")
	api := dial(t, dev.ready)
	for _, image := range []string{"prepare:1", "main:1"} {
		p := &spec.Program{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: image}, Spec: spec.ProgramSpec{Command: []string{"true"}}}
		if _, _, err := api.PutProgram(t.Context(), p, client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	watch := newObserver(servertest.ChangeMark(), 8)
	defer goOn(t.Context(), watch.run)()
	files := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, servertest.ArtifactContent) }))
	defer files.Close()
	changes := servertest.Changes(word, files.URL+"/app")
	var all sync.WaitGroup
	for i := range side {
		all.Go(func() {
			c := changed{t: t, api: api, watch: watch, word: word, name: fmt.Sprintf("set%d", i)}
			for k := i; k < len(changes); k += side {
				if err := c.try(changes[k]); err != nil {
					t.Errorf("%s: %v", changes[k].Field, err)
				}
			}
		})
	}
	all.Wait()
}

// changed is a set whose definition is changed repeatedly.
type changed struct {
	t          *testing.T
	api        *client.Client
	watch      *observer
	word, name string
}

func (c *changed) try(change servertest.Change) error {
	was, is := change.Definitions(c.name, c.word)
	if err := c.put(was, client.WriteOptions{}, nil); err != nil {
		return fmt.Errorf("applying the initial definition: %w", err)
	}
	p, err := c.api.Preview(c.t.Context(), client.PreviewRequest{StatefulSet: is}, client.WriteOptions{})
	said := servertest.Effect(p, err)
	if said == servertest.Refused {
		return nil
	}
	before := c.lives()
	var restarted []string // the restarted members, in the order in which they were seen
	confirmed := client.WriteOptions{Confirm: xslices.Map(p.Risks, func(risk client.Risk) string { return risk.Name })}
	err = c.put(is, confirmed, func() error {
		now := c.lives()
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(now))) { // on a busy machine, one scan may find two restarts
			if before[name] != "" && before[name] != now[name] && !slices.Contains(restarted, name) {
				restarted = append(restarted, name)
			}
		}
		away := 0
		for name := range before {
			if now[name] == "" && !slices.Contains(p.Removes, name) {
				away++
			}
		}
		if away > 1 {
			return fmt.Errorf("%d members are down at the same time: %v ran before, and %v run now", away, before, now)
		}
		return nil
	})
	if err != nil {
		return err
	}
	var want []string
	if said == servertest.Restarted {
		want = slices.Sorted(maps.Keys(before))
		slices.Reverse(want)
	}
	if !slices.Equal(restarted, want) {
		return fmt.Errorf("the plan said that members %s, but the restarted members are %v", said, restarted)
	}
	return nil
}

// lives returns the pid of each member's main process, by member name.
func (c *changed) lives() map[string]string {
	out := map[string]string{}
	for i := range 6 {
		name := spec.MemberName(c.name, i)
		for life := range c.watch.of(c.word + "/" + name) {
			out[name] = life
		}
	}
	return out
}

// put applies a definition and waits until it is rolled out. It calls look repeatedly while it waits, and once afterwards.
func (c *changed) put(s *spec.StatefulSet, o client.WriteOptions, look func() error) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), waittest.Patience)
	defer cancel()
	written, _, err := c.api.PutStatefulSet(ctx, s, o)
	for done := false; err == nil && !done; {
		var now *spec.StatefulSet
		now, _, err = client.Get[spec.StatefulSet](ctx, c.api, client.StatefulSets, spec.DefaultNS, c.name, client.ReadOptions{Consistent: true})
		if err != nil {
			break
		}
		done = now.Status.ObservedGeneration >= written.Metadata.Generation && !isTrue(now, spec.ConditionProgressing) &&
			now.Status.UpdatedReplicas == *written.Spec.Replicas && now.Status.AvailableReplicas == *written.Spec.Replicas
		if look != nil {
			err = look()
		}
		if !done && ctx.Err() != nil {
			err = fmt.Errorf("the set has not reached its desired state: %+v", now.Status)
		}
	}
	return err
}
