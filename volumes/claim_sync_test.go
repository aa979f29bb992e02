package volumes_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"supd/volumes"
)

// A call that is interrupted after its rename leaves a record that a power cut can still undo.
func TestARepeatedCallSyncsTheClaimFile(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*volumes.Pool) error{
		"Take":     func(p *volumes.Pool) error { return p.Take(sample, 4, "n1") },
		"Begin":    func(p *volumes.Pool) error { return p.Begin(sample, []string{"data", "wal"}) },
		"OnceDone": func(p *volumes.Pool) error { return p.OnceDone(sample, "initdb") },
		"NoteRole": func(p *volumes.Pool) error { return p.NoteRole(sample, volumes.Role{Term: 2, Primary: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var syncErr error
			var synced []string
			p := open(t, volumes.Options{Dir: filepath.Join(t.TempDir(), "volumes"), Fault: func(op, path string) error {
				if op != "sync directory" {
					return nil
				}
				synced = append(synced, path)
				return syncErr
			}})
			volumeDir := filepath.Dir(ensure(t, p, sample).Data)

			syncErr = errors.New("interrupted")
			if err := call(p); err == nil {
				t.Fatal("the first call succeeded, want the error of its sync")
			}

			syncErr, synced = nil, nil
			must(t, call(p))
			if !slices.Contains(synced, volumeDir) {
				t.Errorf("the second call synced %q, want %q", synced, volumeDir)
			}
		})
	}
}
