package mountinfo

import (
	"reflect"
	"testing"
)

func TestParse(t *testing.T) {
	const text = "41 31 8:1 /a\\134040 /b\\040c\u00a0d rw,noexec shared:9 master:2 - ext4 /dev/a rw\n" +
		"42 31 0:5 / /tmp ro - tmpfs  rw\n" +
		"43 31 0:6 / /cu"
	want := []Mount{
		{ID: "41", Device: "8:1", Root: `/a\040`, Point: "/b c\u00a0d", Options: []string{"rw", "noexec"}, Type: "ext4", Source: "/dev/a"},
		{ID: "42", Device: "0:5", Root: "/", Point: "/tmp", Options: []string{"ro"}, Type: "tmpfs"},
	}
	if got := Parse(text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
