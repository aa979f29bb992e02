package server_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestTarArchivesAreUnpackedUnlessTheDefinitionUsesTheDownload(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.taken(g.apply(g.admin, shop(shopFiles)))

	// Each case replaces the previous definition.
	for _, c := range []struct{ file, argument, want string }{
		{"app.tar.xz", "--bundles=${artifact.app}", ""},
		{"app.tar.xz", "tar -xf ${artifact.app}/app.tar.xz", ""},
		{"app.tar.zst", `tar -xf "$SUP_ARTIFACT_APP"/*`, ""},
		{"app-1.tar", "tar -xf ${artifact.app}/app-$VERSION.tar", ""},
		{"app.tar.xz", "${artifact.app}/app", spec.FormatTarXz},
		{"app.tar", `"$SUP_ARTIFACT_APP/bin/app"`, spec.FormatTar},
		{"app.TBZ2", "--config=${artifact.app}/app.conf", spec.FormatTarBz2},
		{"app.tar.zst", "--root=${artifact.app}", spec.FormatTarZst},
		{"app.tar.zst", "cd ${artifact.app} && tar -xf app.tar.zst -C /tmp", ""},
	} {
		artifact := fmt.Sprintf("artifact \"app\" {\nurl = %q\nsha256 = %q\n}", "https://files.invalid/shop/"+c.file, strings.Repeat("1", 64))
		g.taken(g.apply(g.team, app(artifact, fmt.Sprintf("args = [%q]", c.argument))))

		set := g.n.View().Set("shop", "app")
		defined, used := set.Spec.Artifacts[0].Format, g.n.View().Artifacts(set, set.Revision)[0].Format
		if defined != c.want || used != c.want {
			t.Errorf("%s with %s: the set has the format %q and its revision has %q, want %q", c.file, c.argument, defined, used, c.want)
		}
	}
}
