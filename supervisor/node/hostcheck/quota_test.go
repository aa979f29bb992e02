package hostcheck

import (
	"errors"
	"strings"
	"testing"

	"supd/supervisor/sys/mountinfo"
	"supd/supervisor/sys/quota"
)

func TestProjectQuotas(t *testing.T) {
	t.Parallel()
	on := func(fsType, point string, state quota.State) Quotas {
		return Quotas{mount: mountinfo.Mount{Type: fsType, Point: point}, device: "/dev/sdb1", state: state}
	}
	const warning = "warning project-quota"
	for _, c := range []struct {
		facts     Quotas
		want, fix string
	}{
		{on("xfs", "/srv", quota.Enforced), "", ""},
		{on("xfs", "/srv", quota.Off), warning, "/etc/fstab"},
		{on("xfs", "/", quota.Counted), warning, "/etc/default/grub"},
		{on("ext4", "/srv", quota.Off), warning, "-Q prjquota /dev/sdb1"},
		{on("ext4", "/srv", quota.Counted), warning, "/etc/fstab"},
		{on("btrfs", "/srv", quota.Off), warning, "supd.yaml"},
		{Quotas{err: errors.New("block device 8:1 not found")}, "skipped project-quota", ""},
	} {
		found := JudgeQuotas(c.facts)
		if got := summary(t, found); got != c.want || !strings.HasSuffix(found[0].Fix, c.fix) {
			t.Errorf("%+v: got %+v, want %q with a fix that ends in %q", c.facts, found, c.want, c.fix)
		}
	}
}
