package main

import (
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

const claimingManifest = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: %s}
spec:
  selector: {matchLabels: {app: a}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {%s}}]
  template:
    metadata: {labels: {app: a}}
    spec:
      containers: [{name: main, image: none, command: [sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}]
`

func TestAHazardIsRefusedOnlyWhileItIsNewToTheSet(t *testing.T) {
	t.Parallel()
	const archived = "statefulset \"a\" {\nvolume \"data\" {}\nprocess \"main\" { image = \"" + servertest.ArchiveImage + "\" }\n%s\n}\n"
	for name, c := range map[string]struct{ text, hazard, safe, want string }{
		"volumeName":     {fmt.Sprintf(claimingManifest, "a", "@"), "volumeName: old", "", "would start empty"},
		"archive.secret": {fmt.Sprintf(archived, "archive {\nto = \"/srv/a\"\nsecret = @\n}"), `""`, "null", "would not be encrypted"},
		"restore.time":   {fmt.Sprintf(archived, "restore {\nfrom = \"/srv/a\"\nset = \"old\"\ntime = @\n}"), `""`, "null", "the end of the archive"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := script(t, nil)
			s.n.PutArchiveProgram(spec.DefaultNS, true)
			hazardous, safe := strings.Replace(c.text, "@", c.hazard, 1), strings.Replace(c.text, "@", c.safe, 1)

			before := s.n.View().Index
			for _, verb := range []string{"apply", "apply --dry-run", "plan", "convert -o hcl"} {
				s.do(verb+" -f -", hazardous, exitUsage, c.want)
			}
			s.do("validate -f -", hazardous, exitOK, "apply refuses this")
			if got := s.n.View().Index; got != before {
				t.Errorf("%d entries were written, want none", got-before)
			}

			// The safe form stores the set that earlier releases stored for the hazardous one.
			s.do("apply -f -", safe, exitOK, "created")
			s.do("apply -f -", hazardous, exitOK, "unchanged")
			s.do("delete -f -", hazardous, exitOK, "")
		})
	}
}

func TestABoundClaimNeedsAVolumeOfItsOwnName(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	s := scriptOf(t, n, n.Options(), nil)

	bound := fmt.Sprintf(claimingManifest, "a", "volumeName: old")
	s.do("apply -f -", fmt.Sprintf(claimingManifest, "a", ""), exitOK, "created")
	s.n.Settle()
	s.do("apply -f -", strings.ReplaceAll(bound, "name: data", "name: other"), exitUsage, "volume other of a would start empty")

	s.do("apply -f -", bound, exitOK, "a uses its own volume data")

	s.do("delete sts a", "", exitOK, "")
	s.n.Settle()
	s.do("apply -f -", bound, exitOK, "created")
}
