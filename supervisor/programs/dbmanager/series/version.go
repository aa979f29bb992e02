package series

import (
	"cmp"
	"fmt"
	"regexp"
)

// series has the first two numbers of a version. The zero value is unknown, and earlier than any other.
type series struct{ major, minor int }

var firstNumbers = regexp.MustCompile(`\d+\.\d+`)

// parse returns the series of the first version in a text.
func parse(text string) (s series) {
	if _, err := fmt.Sscanf(firstNumbers.FindString(text), "%d.%d", &s.major, &s.minor); err != nil {
		return series{}
	}
	return s
}

func (s series) isKnown() bool { return s != series{} }

func (s series) compare(other series) int {
	return cmp.Or(cmp.Compare(s.major, other.major), cmp.Compare(s.minor, other.minor))
}

func (s series) String() string { return fmt.Sprintf("%d.%d", s.major, s.minor) }
