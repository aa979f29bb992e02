package volumes_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/test/powertest"
	"supd/volumes"
)

const canary = "the member's own"

// keepCanary writes and syncs a file, as a database does with data that it must not lose.
func keepCanary(t *testing.T, data string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(data, "canary"), os.O_CREATE|os.O_WRONLY, 0o600)
	must(t, err)
	_, err = f.WriteString(canary)
	must(t, errors.Join(err, f.Sync(), f.Close()))
	d, err := os.Open(data)
	must(t, err)
	must(t, errors.Join(d.Sync(), d.Close()))
}

// powerPools returns the pools of a node with two storage classes, whose IDs are recorded in dir.
func powerPools(t *testing.T, dir string) *volumes.Pools { return faultyPowerPools(t, dir, nil) }

func faultyPowerPools(t *testing.T, dir string, fault volumes.Fault) *volumes.Pools {
	t.Helper()
	o := classOptions(classHost(t, dir))
	o.Fault = fault
	o.Dir, o.Home = filepath.Join(dir, "pool", "volumes"), dir
	pools, err := volumes.OpenPools(o, map[string]string{"fast": dir + "/fast", "bulk": dir + "/bulk"})
	must(t, err)
	return pools
}

// powerPool returns the pool of one of those classes.
func powerPool(t *testing.T, dir string) *volumes.Pool { return powerPools(t, dir).Of("fast") }

// poolOf spreads the volumes over the pools.
func poolOf(pools *volumes.Pools, c volumes.Claim) *volumes.Pool {
	return pools.All()[c.Ordinal%len(pools.All())]
}

func listAll(pools *volumes.Pools) (all []volumes.Found, _ error) {
	for _, p := range pools.All() {
		found, err := p.List()
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// TestPowerChild continues with the volumes that it finds, and creates new ones. It performs an agent's operations on them
// in random order.
func TestPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	pools := powerPools(t, dir)
	life := rand.Uint32()
	do := func(what string, c volumes.Claim, f func() error) {
		say("begin %s %s %d", what, c.UID, c.Ordinal)
		must(t, f())
		say("done %s %s %d", what, c.UID, c.Ordinal)
	}
	found, err := listAll(pools)
	must(t, err)
	for _, f := range found {
		if f.Foreign { // a partly deleted directory may have lost its marker
			continue
		}
		c := claim(f.Marker.Ordinal, f.Marker.UID)
		p := poolOf(pools, c)
		switch f.Place { // a daemon that was killed repeats the call, whether or not it had completed
		case volumes.PlaceTrash:
			do("trash", c, func() error { return p.Trash(made(c)) })
		case volumes.PlaceLive:
			do("restore", c, func() error { return p.Restore(made(c)) })
		}
		proceed(t, p, f.Place, c, do)
	}
	for i := range 8 {
		c := claim(i, fmt.Sprintf("%08x-%d", life+uint32(i), i))
		p := poolOf(pools, c)
		do("make", c, func() error { _, err := p.Ensure(t.Context(), c); return err })
		proceed(t, p, volumes.PlaceLive, c, do)
	}
}

// proceed performs a few random operations on one volume.
func proceed(t *testing.T, p *volumes.Pool, place string, c volumes.Claim, do func(string, volumes.Claim, func() error)) {
	c = made(c)
	for range 1 + rand.IntN(6) {
		switch place {
		case volumes.PlaceLive:
			d, err := p.Where(c)
			must(t, err)
			switch rand.IntN(5) {
			case 0:
				epoch := rand.Uint64N(1000) + 1
				do(fmt.Sprintf("take=%d", epoch), c, func() error {
					if err := p.Take(c, epoch, "node-0"); !errors.Is(err, volumes.ErrOldEpoch) {
						return err
					}
					return p.Take(c, 2000, "node-0")
				})
			case 1:
				step := fmt.Sprintf("s%d", rand.IntN(3))
				do("once="+step, c, func() error { return p.OnceDone(c, step) })
			case 2:
				do("canary", c, func() error { keepCanary(t, d.Data); return nil })
			case 3:
				do("trash", c, func() error { return p.Trash(c) })
				place = volumes.PlaceTrash
			case 4:
				do("begin", c, func() error { return p.Begin(c, []string{"data"}) })
			}
		case volumes.PlaceTrash:
			if rand.IntN(3) > 0 {
				do("restore", c, func() error { return p.Restore(c) })
				place = volumes.PlaceLive
				continue
			}
			do("empty", c, func() error { return p.Empty(t.Context(), c) })
			return
		case volumes.PlaceGone:
			do("empty", c, func() error { return p.Empty(t.Context(), c) })
			return
		}
	}
}

// past holds the acknowledged operations of one volume.
type past struct {
	claim   volumes.Claim
	made    bool
	canary  bool
	begun   bool
	epoch   uint64
	once    []string
	place   string
	pending string // the operation that had begun, and may or may not have taken effect
}

func remember(said []string) map[string]*past {
	all := map[string]*past{}
	for _, line := range said {
		f := strings.Fields(line)
		v := all[f[2]]
		if v == nil {
			var ordinal int
			mustScan(f[3], &ordinal)
			v = &past{claim: claim(ordinal, f[2]), place: volumes.PlaceLive}
			all[f[2]] = v
		}
		what, arg, _ := strings.Cut(f[1], "=")
		v.pending = what
		if f[0] == "begin" {
			continue
		}
		v.pending = ""
		switch what {
		case "make":
			v.made = true
		case "canary":
			v.canary = true
		case "begin":
			v.begun = true
		case "take":
			var e uint64
			mustScan(arg, &e)
			v.epoch = max(v.epoch, e)
		case "once":
			v.once = append(v.once, arg)
		case "trash":
			v.place = volumes.PlaceTrash
		case "restore":
			v.place = volumes.PlaceLive
		case "empty":
			v.place = volumes.PlaceGone
		}
	}
	return all
}

// check examines one volume after the power cut, and then continues as an agent would.
func (v *past) check(t *testing.T, p *volumes.Pool, found []volumes.Found) error {
	var places []string
	for _, f := range found {
		if f.Foreign && f.Place != volumes.PlaceGone {
			return fmt.Errorf("%s is foreign: %s", f.Path, f.Why)
		}
		if f.UID8 != v.claim.UID[:8] {
			continue
		}
		places = append(places, f.Place)
		if f.Place != volumes.PlaceGone && (f.Epoch < v.epoch || f.Why != "") {
			return fmt.Errorf("%s: epoch %d, was %d; %s", f.Path, f.Epoch, v.epoch, f.Why)
		}
		if f.Place != volumes.PlaceGone && v.canary {
			if b, err := os.ReadFile(filepath.Join(f.Path, "data", "canary")); err != nil || string(b) != canary {
				return fmt.Errorf("the member's file is %q, %v", b, err)
			}
		}
	}
	may := []string{v.place}
	switch v.pending {
	case "trash":
		may = append(may, volumes.PlaceTrash)
	case "restore":
		may = append(may, volumes.PlaceLive)
	case "empty":
		may = append(may, volumes.PlaceGone, "nowhere")
	}
	at := "nowhere"
	if len(places) == 1 {
		at = places[0]
	}
	switch {
	case len(places) > 1:
		return fmt.Errorf("the volume is in %v, want one place", places)
	case v.place == volumes.PlaceGone && at == "nowhere", !v.made && at == "nowhere":
	case !slices.Contains(may, at):
		return fmt.Errorf("the volume is %s, want one of %v (%s had begun)", at, may, v.pending)
	}
	return v.proceed(t, p, at)
}

// proceed checks that an agent can continue to use or delete the volume.
func (v *past) proceed(t *testing.T, p *volumes.Pool, at string) error {
	c := v.claim
	c.Made = v.made
	switch {
	case v.place == volumes.PlaceGone || v.pending == "empty":
		return p.Empty(t.Context(), c)
	case at == volumes.PlaceTrash:
		if err := p.Restore(c); err != nil {
			return err
		}
	}
	d, err := p.Ensure(t.Context(), c)
	if err != nil {
		return err
	}
	if _, err := os.Stat(d.Data); err != nil {
		return err
	}
	l, err := p.UseRecord(c)
	for _, s := range v.once {
		if !slices.Contains(l.Once, s) {
			return fmt.Errorf("the once step %s is no longer recorded: %+v, %v", s, l, err)
		}
	}
	if v.begun && !l.Used {
		return fmt.Errorf("the volume is no longer recorded as used: %+v, %v", l, err)
	}
	return err
}

// After a power cut at any point, each volume is complete and in its last acknowledged place, with its epoch and the data
// that the member had synced. An interrupted operation can be repeated.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestPowerChild", Cuts: 400, PerLife: 50, KillWithin: 300,
		Check: func(dir string, said []string) error {
			pools := powerPools(t, dir)
			found, err := listAll(pools)
			if err != nil {
				return err
			}
			for uid, v := range remember(said) {
				if err := v.check(t, poolOf(pools, v.claim), found); err != nil {
					return fmt.Errorf("volume %s of ordinal %d: %w", uid, v.claim.Ordinal, err)
				}
			}
			return nil
		},
	})
}

// mustScan parses a number that the child process has printed.
func mustScan(text string, into any) {
	if _, err := fmt.Sscan(text, into); err != nil {
		panic("line of the program under test: " + err.Error())
	}
}

// A power cut must not leave the record of a pool's ID without the pool, because the node would treat its disk as missing.
func TestPoolIsSyncedBeforeItIsRemembered(t *testing.T) {
	t.Parallel()
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(home, "disk", "volumes")
	if err := os.MkdirAll(dir, 0o711); err != nil {
		t.Fatal(err)
	}
	var done []string
	p, err := volumes.Open(volumes.Options{Dir: dir, Home: home, ClusterID: func() string { return "c1" }, Fault: func(op, path string) error {
		done = append(done, op+" "+path)
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	p.Look()
	remembered := slices.IndexFunc(done, func(op string) bool { return strings.HasPrefix(op, "rename "+home+"/.volumes.id") })
	if remembered < 0 || !slices.Contains(done[:remembered], "sync directory "+filepath.Dir(dir)) {
		t.Errorf("the pool's name is not synced before the pool is remembered:\n%s", strings.Join(done, "\n"))
	}
}
