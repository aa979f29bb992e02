package state_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func putSecret(name string, sealed map[string]string) *state.PutSecret {
	return &state.PutSecret{Namespace: "default", Name: name, UID: "uid-" + name, Sealed: sealed}
}

// usingSecrets returns a set that uses a key, an optional key, and a whole secret in the form that a manifest produces.
func usingSecrets() *state.PutSet {
	set := unnumbered("a")
	set.Name, set.UID, set.Spec.ServiceName = "locked", "l1", "locked"
	set.Spec.Processes[0].Env = spec.Env{ // the template has the same slice
		{Name: "A", FromSecret: "db/password"},
		{Name: "B", FromSecret: "db/extra", Optional: true},
		{FromDir: "/etc/supd/secrets/default/tls"},
	}
	return set
}

// secretStory is the part of the golden log that creates, changes and deletes secrets.
func secretStory() []state.Command {
	return []state.Command{
		putSecret("db", map[string]string{"password": "1", "extra": "2"}),
		putSecret("db", map[string]string{"password": "1", "extra": "2"}), // again: nothing changes
		usingSecrets(),
		putSecret("db", map[string]string{"password": "3"}),
		putSecret("db", map[string]string{"other": "4"}),      // refused: the set requires the key
		&state.DeleteSecret{Namespace: "default", Name: "db"}, // refused: the secret is in use
		putSecret("spare", map[string]string{"key": "5"}),
		&state.DeleteSecret{Namespace: "default", Name: "spare"},
	}
}

func TestSecretsInUseCannotBeRemoved(t *testing.T) {
	t.Parallel()
	v := apply(t, current(t), putSecret("db", map[string]string{"password": "1", "extra": "2"}))
	v = apply(t, v, putSecret("tls", map[string]string{"cert": "3"}))
	v = apply(t, v, usingSecrets())
	for _, c := range []state.Command{
		&state.DeleteSecret{Namespace: "default", Name: "db"},
		&state.DeleteSecret{Namespace: "default", Name: "tls"},
		putSecret("db", map[string]string{"extra": "2"}),
	} {
		if _, res := v.Apply(v.Index+1, entry(c)); res.Err == nil || res.Err.Reason != "InUse" || !strings.Contains(res.Err.Message, "locked") {
			t.Errorf("%+v: got %v, want InUse with the name of the set", c, res.Err)
		}
	}
	next := apply(t, v, putSecret("db", map[string]string{"password": "4"}))
	if got := next.Secret("default", "db").Values; !maps.Equal(got, map[string]state.SecretValue{"password": {Sealed: "4", Version: 2}}) {
		t.Errorf("got the values %v, want only version 2 of the password", got)
	}
	if next.Set("default", "locked") != v.Set("default", "locked") {
		t.Error("a change of the secret has changed the set")
	}
}

func TestSecretsCountTowardTheQuota(t *testing.T) {
	t.Parallel()
	v := apply(t, current(t), putSecret("db", map[string]string{"password": "1"}))
	for part, quota := range map[string]spec.Quota{"objects": {Objects: new(1)}, "definitions": {Definitions: "1Ki"}} {
		e := entry(putSecret("more", map[string]string{"key": strings.Repeat("x", 1024)}))
		e.DefaultQuota = &quota
		if _, res := v.Apply(v.Index+1, e); res.Err == nil || !strings.Contains(res.Err.Message, "quota."+part) {
			t.Errorf("%s: got %v, want a refusal that names this quota", part, res.Err)
		}
	}
}

func TestSecretsWaitForAllNodes(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel(), "b": {Commands: state.FirstCommands, Fields: state.FirstFields}})
	set := unnumbered("a")
	set.Spec.Processes[0].Env = spec.Env{{Name: "A", FromSecret: "db/password"}}
	for _, c := range []state.Command{putSecret("db", nil), set} {
		if _, err := v.Fit(c); err == nil || err.Reason != spec.ReasonNodeTooOld {
			t.Errorf("%T: got %v, want NodeTooOld", c, err)
		}
	}
}

func TestARestoreBringsBackOnlyDeletedValues(t *testing.T) {
	t.Parallel()
	saved := apply(t, current(t), putSecret("db", map[string]string{"password": "1", "extra": "2"}))
	saved = apply(t, saved, putSecret("gone", map[string]string{"key": "3"}))
	v := apply(t, saved, putSecret("db", map[string]string{"password": "4"}))
	v = apply(t, v, &state.DeleteSecret{Namespace: "default", Name: "gone"})
	v = apply(t, v, putSecret("newer", map[string]string{"key": "5"}))
	restore, err := state.NewRestore(saved, "next", v.Cluster.Incarnation)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for s := range apply(t, v, restore).Secrets("") {
		for _, key := range s.Keys() {
			got = append(got, s.Meta.Name+"/"+key+"="+s.Values[key].Sealed)
		}
	}
	if want := []string{"db/extra=2", "db/password=4", "gone/key=3", "newer/key=5"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
