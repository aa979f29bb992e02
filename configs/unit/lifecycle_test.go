package unit

import (
	"slices"
	"testing"
)

func TestFinalStatusesFollowTheUnitsOwnRestart(t *testing.T) {
	const header = "# /lib/systemd/system/a.service\n[Service]\n"
	const dropIn = "\n\n# /etc/systemd/system/a.service.d/supd.conf\n[Service]\nRestart=no\n"
	for lines, want := range map[string][]int{
		"":                          {0},
		"Restart=on-abnormal":       {0},
		"Restart=always":            nil,
		"Restart=on-success":        nil,
		"SuccessExitStatus=143 HUP": {143, 0},
		"SuccessExitStatus=3 4\nRestartForceExitStatus=3": {4, 0},
		"Type=forking\nSourcePath=/etc/init.d/a":          nil,
	} {
		if got := FinalStatuses(header+lines+dropIn, "supd.conf"); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", lines, got, want)
		}
	}
}
