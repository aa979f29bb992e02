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
		c := file[i]
		if c == '_' {
			c = '/'
		} else if c == '%' && i+2 < len(file) {
			if v, err := strconv.ParseUint(file[i+1:i+3], 16, 8); err == nil {
				c, i = byte(v), i+2
			}
		}
		b.WriteByte(c)
	}
	if FileName(b.String()) != file { // this also rejects malformed escapes
		return "", fmt.Errorf("%q is not a valid keeper file name", file)
	}
	return b.String(), nil
}
