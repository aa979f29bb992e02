package postgres

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestScriptsOverrideTheSameDefaults(t *testing.T) {
	t.Parallel()
	const code = `cd ../../builtin/scripts; . ./common.sh; . ./postgres.sh; override_defaults "$0"; printf %s "$PGOPTIONS"`
	sorted := func(options string) string {
		return fmt.Sprint(slices.Sorted(strings.SplitSeq(" "+options, " -c ")))
	}

	for version := 9; version <= 20; version++ {
		output, err := exec.CommandContext(t.Context(), "bash", "-c", code, strconv.Itoa(version)).CombinedOutput()
		expect(t, "error", err, nil)
		expect(t, fmt.Sprint("version ", version), sorted(string(output)), sorted(baseSettings.options(version)))
	}
}

func TestOnlyTheDigestOfAnEarlierReleaseIsReplaced(t *testing.T) {
	t.Parallel()
	earlier, current, seen := strings.Repeat("a", 32), strings.Repeat("b", 64), strings.Repeat("c", 64)
	expect(t, "digest of 0.5.0", *upgradeDigest(&earlier, seen), seen)
	expect(t, "session in template1", *upgradeDigest(&earlier, ""), earlier)
	expect(t, "changed roles", *upgradeDigest(&current, seen), current)
	expect(t, "roles that were never created", upgradeDigest(nil, seen), nil)
}
