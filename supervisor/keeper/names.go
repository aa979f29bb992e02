package keeper

import (
	"fmt"
	"strconv"
	"strings"
)

// FileName encodes a name, reversibly, for use as a file or cgroup name. "/" becomes "_". Letters, digits, "-" and a
// "." that is not first stay as they are. Every other byte becomes %XX.
func FileName(name string) string {
	var b strings.Builder
	for i := range len(name) {
		switch c := name[i]; {
		case c == '/':
			b.WriteByte('_')
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-', c == '.' && i > 0:
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// NameOf undoes FileName.
func NameOf(file string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(file); i++ {
		switch c := file[i]; c {
		case '_':
			b.WriteByte('/')
		case '%':
			if i+2 >= len(file) {
				return "", fmt.Errorf("%q is not a valid keeper file name", file)
			}
			v, err := strconv.ParseUint(file[i+1:i+3], 16, 8)
			if err != nil {
				return "", fmt.Errorf("%q is not a valid keeper file name", file)
			}
			b.WriteByte(byte(v))
			i += 2
		default:
			b.WriteByte(c)
		}
	}
	if FileName(b.String()) != file {
		return "", fmt.Errorf("%q is not a valid keeper file name", file)
	}
	return b.String(), nil
}
