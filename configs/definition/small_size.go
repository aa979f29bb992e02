package definition

import (
	"fmt"
	"strings"
	"unicode"

	"supd/supervisor/spec"
)

// smallSizeWarning returns a warning for a size below 1Mi, which most likely has the wrong unit or none. It returns "" for
// any other value, including zero, which is the same in every unit.
func smallSizeWarning(size spec.Quantity) string {
	const mebibyte = 1 << 20
	bytes, err := size.Bytes()
	if err != nil || bytes == 0 || bytes >= mebibyte {
		return ""
	}

	number := strings.TrimRightFunc(string(size), unicode.IsLetter)
	return fmt.Sprintf("%s is less than 1Mi. A size without a unit is in bytes, and m means a thousandth of a byte. Did you mean %q or %q?",
		size, number+"Mi", number+"Gi")
}
