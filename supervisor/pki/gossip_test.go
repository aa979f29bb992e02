package pki

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestGossipKeysAreKept(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "pki")
	s, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	seed := NewSeed()
	if !s.GossipKeys().IsZero() {
		t.Error("a new store has gossip keys, want none")
	}
	if s.SaveGossipKeys(GossipKeys{}) == nil {
		t.Error("SaveGossipKeys accepted empty keys, want an error")
	}
	want := seed.GossipKeys(7, time.Unix(1000, 5))
	if err := s.SaveGossipKeys(want); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(filepath.Join(dir, fileGossip))
	if err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("the file of the keys is %v, %v; want mode 0600", st, err)
	}
	again, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := again.GossipKeys(); got.Text() != want.Text() || got.Generation != 7 || !bytes.Equal(got.keys[1], seed.GossipKey(6)) {
		t.Error("the reopened store has different keys than were saved")
	}
	j, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	for _, shown := range []string{fmt.Sprint(want), fmt.Sprintf("%+v", want), fmt.Sprintf("%#v", want), want.LogValue().String(), string(j)} {
		if !strings.Contains(shown, "(secret)") {
			t.Errorf("the keys are printed as %s, want (secret)", shown)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, fileGossip), []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if again, err = Open(dir); err != nil || !again.GossipKeys().IsZero() {
		t.Errorf("Open with a damaged file returned %v, want success and no keys", err)
	}
}

func TestParseGossipKeys(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("ab", 32)
	for text, ok := range map[string]bool{
		`{"generation":0,"keys":["` + key + `"]}`:                true,
		`{"generation":1,"keys":["` + key + `","` + key + `"]}`:  true,
		`{"generation":0,"keys":[]}`:                             false,
		`{"generation":1,"keys":["` + key + `"]}`:                false,
		`{"generation":0,"keys":["` + key + `","` + key + `"]}`:  false,
		`{"generation":0,"keys":["` + key[2:] + `"]}`:            false,
		`{"generation":-1,"keys":["` + key + `","` + key + `"]}`: false,
		`{"generation":0,"keys":["` + strings.ToUpper(key) + `"`: false,
		"": false,
	} {
		_, err := ParseGossipKeys(text)
		if (err == nil) != ok {
			t.Errorf("%s: got the error %v, want valid = %t", text, err, ok)
		}
		if err != nil && strings.Contains(err.Error(), "abab") {
			t.Errorf("the error shows a key: %v", err)
		}
	}
}

func TestRing(t *testing.T) {
	t.Parallel()
	seed := NewSeed()
	at := time.Unix(100000, 0)
	for name, x := range map[string]struct {
		gen       uint64
		seen, now time.Duration // after the change
		first     uint64
		keys      int
		wait      time.Duration
	}{
		"the first generation":                        {0, 0, 0, 0, 1, 0},
		"just changed":                                {3, 0, 0, 2, 2, time.Minute},
		"half a minute after the change":              {3, 0, 30 * time.Second, 2, 2, 30 * time.Second},
		"a minute after the change":                   {3, 0, time.Minute, 3, 2, 0},
		"seen late":                                   {3, time.Hour, time.Hour, 3, 2, 0},
		"the clock is an hour behind":                 {3, -time.Hour, -time.Hour + 20*time.Second, 2, 2, 40 * time.Second},
		"the clock is an hour behind, a minute later": {3, -time.Hour, -time.Hour + time.Minute, 3, 2, 0},
	} {
		k := seed.GossipKeys(x.gen, at)
		ring, wait := k.Ring(at.Add(x.seen), at.Add(x.now), time.Minute)
		if len(ring) != x.keys || !bytes.Equal(ring[0], seed.GossipKey(x.first)) || wait != x.wait {
			t.Errorf("%s: got %d keys and the wait %s, want %d keys, starting with generation %d, and %s", name, len(ring), wait, x.keys, x.first, x.wait)
		}
	}
}
