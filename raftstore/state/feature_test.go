package state

import (
	"testing"

	"supd/supervisor/sys/build"
)

// A released threshold must not move, because nodes of that release apply the log by it.
func TestFeaturesNameTheirFirstRelease(t *testing.T) {
	t.Parallel()
	releases := append(build.Releases(), build.Release{Version: build.Version(), Fields: OwnLevel().Fields})

	for feature := range featureCount {
		for _, r := range releases {
			if !(Level{Fields: r.Fields}).Supports(feature) {
				continue
			}
			if row := features[feature]; row.since != r.Version {
				t.Errorf("the feature that needs %q: got the release %q, want %q", row.field, row.since, r.Version)
			}
			break
		}

		if LevelWithout(feature).Supports(feature) {
			t.Errorf("LevelWithout supports the feature that needs %q", features[feature].field)
		}
	}
}

func TestNamedLevelsAreThoseOfTheReleases(t *testing.T) {
	t.Parallel()
	for i, got := range []int{FirstFields, FieldsWithAddressPool, FieldsWithFailover, FieldsWithServices} {
		if r := build.Releases()[i]; got != r.Fields {
			t.Errorf("%s: got %d fields, want %d", r.Version, got, r.Fields)
		}
	}
}
