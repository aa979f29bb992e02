// Package argv encodes a command's arguments in JSON without losing bytes. JSON strings hold only UTF-8, but file
// names may contain any bytes.
package argv

import (
	"encoding/json"
	"errors"
	"slices"
	"unicode/utf8"
)

// List is a command with its arguments. In JSON an argument is a string or, if it is not UTF-8, {"base64": "..."},
// which readers that expect strings reject.
type List []string

type encoded struct {
	Bytes []byte `json:"base64"`
}

// IsText reports whether all arguments are UTF-8.
func (l List) IsText() bool {
	return !slices.ContainsFunc(l, func(arg string) bool { return !utf8.ValidString(arg) })
}

// MarshalJSON implements json.Marshaler.
func (l List) MarshalJSON() ([]byte, error) {
	if l.IsText() {
		return json.Marshal([]string(l))
	}
	items := make([]any, len(l))
	for i, arg := range l {
		if items[i] = arg; !utf8.ValidString(arg) {
			items[i] = encoded{[]byte(arg)}
		}
	}
	return json.Marshal(items)
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *List) UnmarshalJSON(b []byte) error {
	var items []json.RawMessage
	if err := json.Unmarshal(b, &items); err != nil || items == nil {
		return err
	}
	*l = make(List, len(items))
	for i, item := range items {
		if json.Unmarshal(item, &(*l)[i]) == nil {
			continue
		}
		var e encoded
		if json.Unmarshal(item, &e) != nil || e.Bytes == nil {
			return errors.New(`an argument must be a string or {"base64": "..."}`)
		}
		(*l)[i] = string(e.Bytes)
	}
	return nil
}
