package mountinfo

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestAwaited(t *testing.T) {
	t.Parallel()
	host := fstest.MapFS{
		"etc/fstab": {Data: []byte("/dev/a / ext4 rw\n/dev/b /mnt/here/ xfs rw\n/dev/c /mnt/late\\040disk xfs nofail\n" +
			"#/dev/d /mnt/old xfs rw\n/dev/e /mnt/boxed xfs nofail\n" +
			"/dev/a /sub btrfs subvol=sub\n/dev/f /link/absent xfs nofail\n/dev/b /link/here xfs rw\n")},
		"etc/systemd/system/srv.mount":                       {Data: []byte("[Mount]\nWhere=/srv\n")},
		"etc/systemd/system/local-fs.target.wants/opt.mount": {Data: []byte("[Mount]\nWhere=/opt\n")},
		"run/systemd/generator/tank.mount":                   {Data: []byte("[Mount]\nWhere=/tank\n")},
		"run/systemd/generator/mnt-old.mount":                {Data: []byte("[Unit]\nSourcePath=/etc/fstab\n[Mount]\nWhere=/mnt/old\n")},
		"proc/self/mountinfo": {Data: []byte("1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 8:2 / /mnt/here rw - xfs /dev/b rw\n" +
			"3 1 8:1 /mnt/boxed /mnt/boxed rw - ext4 /dev/a rw\n4 1 8:1 /sub /sub rw - btrfs /dev/a rw\n")},
		"proc/1/mountinfo": {Data: []byte("8 7 8:1 /sub /sub rw - btrfs /dev/a rw\n9 7 8:5 / /mnt/boxed rw - xfs /dev/e rw\n")},
	}
	resolve := strings.NewReplacer("/link/", "/mnt/").Replace
	for dir, want := range map[string]string{
		"/mnt/here/sub": "", "/mnt/old": "", "/srv2": "", "/mnt/late disk": "/mnt/late disk", "/srv/sub": "/srv", "/mnt/boxed": "/mnt/boxed",
		"/opt": "/opt", "/tank": "/tank", "/sub/class": "", "/mnt/absent/class": "/link/absent",
	} {
		if got, err := Awaited(host, dir, resolve); got != want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", dir, got, err, want)
		}
	}
}
