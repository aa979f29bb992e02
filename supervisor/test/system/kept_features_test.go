package system

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// keptFeatures ends the name of an archive with a failover set, a secret, an artifact, a volume snapshot and a moved volume.
const keptFeatures = "-features"

const (
	keptTool     = "#!/bin/sh\nexec sleep 3600\n"
	keptPassword = "not a real password"

	readValue = `cat "$SUP_VOLUME_DATA/value"`
)

func writeValue(value string) string { return "echo " + value + ` >"$SUP_VOLUME_DATA/value"` }

// makeKeptFeatures saves a directory that the programs of keptBuild have written.
func makeKeptFeatures(t *testing.T, name string) {
	bin := keptBuild(t)
	files := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, keptTool) }))
	defer files.Close()

	makeKeptHome(t, keptUID)
	dev := startDevOf(t, bin, keptUID, keptHome, "--nodes", "2", "--address-plan", "none")
	c := console{t, bin, dev.ready}
	c.run("cordon node-2")
	c.run("secret create app --from-literal", "password="+keptPassword)
	checksum := fmt.Sprintf("sha256=%x", sha256.Sum256([]byte(keptTool)))
	c.run("apply --wait -f", filepath.Join(keptIn, "features.hcl"), "--var", "url="+files.URL+"/tool", "--var", checksum)

	c.run("apply --wait -f", filepath.Join(releasedIn, "pair.hcl"))
	c.insist("switchover pair --to pair-1 --wait")
	c.inMember("pair-1", writeValue(`"$REPLICATION_PASSWORD"`))

	// The member moves away and back, so that one node has both a moved volume and the old directory of a move.
	c.inMember("app-0", writeValue("original"))
	c.run("uncordon node-2")
	c.insist("move app-0 --to node-2 --wait")
	c.inMember("app-0", writeValue("moved"))
	c.insist("move app-0 --to node-1 --wait")
	for _, volume := range listVolumes(t, dial(t, dev.ready)) {
		if volume.Spec.Node == nodeName(2) {
			c.insist("volume release --now --confirm", volume.Metadata.Name, volume.Metadata.Name)
		}
	}
	c.run("cordon node-2")
	c.insist("cluster leave node-2")
	waittest.Until(t, "node-2 is no longer a Raft server", func() error { // only a single server opens a copy of its store
		log, err := os.ReadFile(filepath.Join(keptHome, nodeName(1), "supd.log"))
		if err == nil && !strings.Contains(string(log), "do=remove") {
			err = errors.New("the leader has not logged the removal")
		}
		return err
	})

	c.snapshot("app", "kept")
	c.inMember("app-0", writeValue("latest"))

	dev.end(t)
	if err := pack(filepath.Join(keptIn, name+keptFeatures+".tar.gz"), filepath.Join(keptHome, nodeName(1))); err != nil {
		t.Fatal(err)
	}
}

func listVolumes(t *testing.T, api *client.Client) []spec.Volume {
	t.Helper()
	volumes, _, err := client.List[spec.Volume](t.Context(), api, client.Volumes, client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return volumes
}

// features checks that everything that makeKeptFeatures stored is present and usable. The artifact's server no longer exists.
func (k *kept) features() {
	c := console{k.T, currentBuild(k.T), "unix://" + filepath.Join(k.dir, "supd.sock")}
	if err := k.api.Stopping(k.Context(), false); err != nil {
		k.Fatal(err)
	}
	memberPids(k.T, k.api, 3)

	c.expectInMember("app-0", `echo "$PASSWORD"`, keptPassword)
	c.expectInMember("app-0", `cat "$SUP_ARTIFACT_TOOL/tool"`, strings.TrimSpace(keptTool))
	c.expectInMember("app-0", readValue, "latest")
	k.expectAppVolumes("Abandoned original", "Bound latest", "Snapshot moved")

	c.restore("app", "kept")
	c.expectInMember("app-0", readValue, "moved")
	k.expectAppVolumes("Abandoned latest", "Abandoned original", "Bound moved", "Snapshot moved")

	const readRole = `cat "$SUP_VOLUME_RUN/role"`
	c.awaitHealthy("pair")
	c.expectInMember("pair-1", readRole, "primary")
	c.expectInMember("pair-0", `echo "${REPLICATION_PASSWORD:?}"`, c.inMember("pair-1", readValue))
	c.insist("switchover pair --to pair-0 --wait")
	c.expectInMember("pair-0", readRole, "primary")
}

// expectAppVolumes waits until the set app has exactly these volumes, each given as its phase and the value on its disk.
func (k *kept) expectAppVolumes(want ...string) {
	k.Helper()
	waittest.Until(k, "the volumes of app", func() error {
		var got []string
		for _, volume := range listVolumes(k.T, k.api) {
			if !strings.HasPrefix(volume.Metadata.Name, "data-app-0") {
				continue
			}
			// The record of an unused volume keeps the path at which the archive was made.
			dir := strings.Replace(volume.Status.Path, filepath.Join(keptHome, nodeName(1)), k.dir, 1)
			value, err := os.ReadFile(filepath.Join(dir, "value"))
			if err != nil {
				return err
			}
			got = append(got, volume.Status.Phase+" "+strings.TrimSpace(string(value)))
		}

		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}
