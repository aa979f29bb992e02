package state

import "testing"

// A released threshold must not move, because nodes of that release apply the log by it.
func TestFeaturesNameTheirFirstRelease(t *testing.T) {
	t.Parallel()
	releases := []struct {
		name   release
		fields int
	}{
		{"58a1537", FirstFields},
		{withAddressPool, FieldsWithAddressPool},
		{withFailover, FieldsWithFailover},
		{withServices, FieldsWithServices},
		{withReloads, FieldsWithReloads},
		{withChecks, FieldsWithChecks},
		{unreleased, OwnLevel().Fields},
	}

	for feature := range featureCount {
		for _, r := range releases {
			if !(Level{Fields: r.fields}).Supports(feature) {
				continue
			}
			if row := features[feature]; row.since != r.name {
				t.Errorf("the feature that needs %q: got the release %q, want %q", row.field, row.since, r.name)
			}
			break
		}

		if LevelWithout(feature).Supports(feature) {
			t.Errorf("LevelWithout supports the feature that needs %q", features[feature].field)
		}
	}
}
