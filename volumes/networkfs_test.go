package volumes

import (
	"errors"
	"strings"
	"testing"
)

func TestNetworkFileSystems(t *testing.T) {
	t.Parallel()
	for magic, want := range map[int64]bool{
		0x6969: true, 0xff534d42: true, 0xfe534d42: true, -11317950: true, // the last is CIFS on a 32-bit kernel
		0xef53: false, 0x58465342: false, 0x01021994: false, 0x9123683e: false, // ext4, XFS, tmpfs, Btrfs
	} {
		err := checkFileSystem("/data", magic)
		if got := errors.Is(err, ErrNetworkFS); got != want {
			t.Errorf("%#x: got %v, want %v", magic, err, want)
		}
		if want && (strings.Contains(err.Error(), "configuration") || !strings.Contains(err.Error(), "data_dir")) {
			t.Errorf("%#x: got %v, want advice that names data_dir", magic, err)
		}
	}
}
