package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// riskLab is a cluster of three nodes, on which a test makes requests that may have risks.
type riskLab struct {
	*servertest.Node
	t   *testing.T
	api *client.Client
}

// riskRequest makes one write, and returns the risks that its response lists.
type riskRequest func(client.WriteOptions) ([]client.Risk, error)

func newRiskLab(t *testing.T) riskLab {
	t.Helper()
	l := riskLab{Node: servertest.New("node-1"), t: t}
	l.Form(3)
	l.api, _ = serve(t, l.Node)
	return l
}

// must makes requests that need no confirmation, and lets the cluster settle after each.
func (l riskLab) must(requests ...riskRequest) {
	l.t.Helper()
	for _, r := range requests {
		if risks, err := r(client.WriteOptions{}); err != nil || len(risks) > 0 {
			l.t.Fatalf("got the risks %+v and the error %v, want neither", risks, err)
		}
		l.Settle()
	}
}

// confirmed returns a request that confirms the risks of one object.
func confirmed(name string, r riskRequest) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		o.Confirm = []string{name}
		_, err := r(o)
		return nil, err
	}
}

func (l riskLab) apply(item client.ApplyItem) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		items, err := l.api.Apply(l.t.Context(), client.ApplyRequest{Items: []client.ApplyItem{item}}, o)
		if err != nil {
			return nil, err
		}
		return items[0].Risks, nil
	}
}

// applySet applies a definition after some changes to a copy of it.
func (l riskLab) applySet(base *spec.StatefulSet, changes ...func(*spec.StatefulSetSpec)) riskRequest {
	set := *base
	set.Spec = base.Spec.Clone()
	for _, change := range changes {
		change(&set.Spec)
	}
	return l.apply(client.ApplyItem{StatefulSet: &set})
}

func (l riskLab) putSet(set *spec.StatefulSet) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		_, w, err := l.api.PutStatefulSet(l.t.Context(), set, o)
		return w.Risks, err
	}
}

func secretValues(pairs []string) map[string][]byte {
	data := map[string][]byte{}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		data[key] = []byte(value)
	}
	return data
}

// applySecret applies a Secret document with the values KEY=VALUE.
func (l riskLab) applySecret(name string, pairs ...string) riskRequest {
	return l.apply(client.ApplyItem{Secret: &spec.Secret{Metadata: spec.Meta{Name: name}, Data: secretValues(pairs)}})
}

func (l riskLab) changeSecret(name string, change client.SecretChange) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		_, w, err := l.api.UpdateSecret(l.t.Context(), spec.DefaultNS, name, change, o)
		return w.Risks, err
	}
}

func (l riskLab) updateSecret(name string, pairs ...string) riskRequest {
	return l.changeSecret(name, client.SecretChange{Set: secretValues(pairs)})
}

func (l riskLab) delete(r client.Resource, name string) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		w, err := l.api.Delete(l.t.Context(), r, spec.DefaultNS, name, o)
		return w.Risks, err
	}
}

func (l riskLab) undo(name string) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		_, w, err := l.api.UndoRollout(l.t.Context(), spec.DefaultNS, name, client.UndoRequest{}, o)
		return w.Risks, err
	}
}

func (l riskLab) undelete(name, uid string) riskRequest {
	return func(o client.WriteOptions) ([]client.Risk, error) {
		w, err := l.api.Undelete(l.t.Context(), spec.DefaultNS, client.UndeleteRequest{Name: name, UID: uid}, o)
		return w.Risks, err
	}
}

// putWithoutChecks stores a set as a release did that had fewer checks.
func (l riskLab) putWithoutChecks(set *spec.StatefulSet) {
	in := *set
	in.Spec = set.Spec.Clone()
	tpl, _ := server.PrepareSet(l.View(), &in, func(string) *spec.ProgramSpec { return nil })
	l.Do(&state.PutSet{Namespace: spec.DefaultNS, Name: in.Metadata.Name, UID: "uid-old", Spec: in.Spec, Template: tpl, Rules: state.RulesNow})
	l.Settle()
}

// loadImage makes an image available to the sets that pull it. dirs are its VOLUME directories.
func (l riskLab) loadImage(name string, dirs ...string) {
	image := spec.Image{
		Name: "docker.io/library/" + name, Digest: "sha256:" + strings.Repeat("1", 64), Architectures: []string{l.View().Node("node-1").Architecture()},
		Config: spec.ImageConfig{Cmd: []string{"serve"}, Volumes: dirs},
	}
	l.Do(&state.PutImage{LoadedImage: state.LoadedImage{Namespace: spec.DefaultNS, Node: "node-1", Image: image}})
}

// plainSet returns the set web, whose own program has the volume data.
func plainSet() *spec.StatefulSet {
	set := servertest.Web(2)
	set.Spec.Processes[0].Readiness = nil // the probe refers to the volume
	set.Spec.MinReady = new(spec.Duration)
	return set
}

// serverSet returns the set web with one member, which runs an image and has the volume data at a path.
func serverSet(image, mountPath string) *spec.StatefulSet {
	set := plainSet()
	set.Spec.Replicas = new(1)
	set.Spec.Processes[0] = spec.Process{Name: "main", Exec: spec.Exec{Image: image, Mounts: []spec.Mount{{Volume: "data", MountPath: mountPath}}}}
	return set
}

func postgresSet() *spec.StatefulSet { return serverSet("postgres", "/var/lib/postgresql/data") }

func withVolumes(names ...string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Volumes = nil
		for _, name := range names {
			s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: name, Size: "10Gi"})
		}
	}
}

func withMounts(mounts ...spec.Mount) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Processes[0].Mounts = mounts }
}

func withVariable(name, value string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Processes[0].Env = append(s.Processes[0].Env, spec.EnvVar{Name: name, Value: value})
	}
}

func withFirstOrdinal(start int) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Ordinals = &spec.Ordinals{Start: start} }
}

func withImages(mode string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.ImageMode = mode }
}

func withArchive(to, secret string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Archive = &spec.ArchiveSpec{To: to, Secret: secret} }
}

// archivedSet returns the set web, whose archive in /srv/backups is encrypted with the secret arch.
func archivedSet() *spec.StatefulSet {
	set := servertest.Archived(3)
	set.Spec.Archive.Secret = "arch"
	return set
}

// runArchivedSet runs archivedSet until its archive has a backup.
func (l riskLab) runArchivedSet() {
	l.t.Helper()
	l.PutArchiveProgram(spec.DefaultNS, true)
	l.must(l.applySecret("arch", "passphrase=first"), l.applySet(archivedSet()))
	l.FillArchive(spec.DefaultNS, "web")
}

// reportFile lets web-0 report how a file on its node compares with the key password of the secret login.
func (l riskLab) reportFile(comparisons ...spec.ComparisonResult) {
	m := l.View().Member(spec.DefaultNS, "web", 0)
	seen := m.Seen
	seen.SecretOverrides, seen.SecretComparisons = nil, nil
	for _, result := range comparisons {
		const file = "/etc/supd/secrets/default/login/password"
		seen.SecretOverrides = []string{file}
		seen.SecretComparisons = append(seen.SecretComparisons, spec.SecretComparison{Secret: "login", Key: "password", Path: file, Result: result})
	}
	l.See(m, seen)
}

// runSetWithPassword runs a set that reads the key password of the secret login.
func (l riskLab) runSetWithPassword() {
	l.t.Helper()
	l.must(l.applySecret("login", "password=first"), l.applySet(plainSet(), func(s *spec.StatefulSetSpec) {
		s.Processes[0].Env = spec.Env{{Name: "PASSWORD", FromSecret: "login/password"}}
	}))
}
