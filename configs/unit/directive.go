package unit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// directive is one assignment in a unit, or one word of it.
type directive struct {
	file       string
	line       int
	key, value string
}

// String returns the directive for a message, without a value that may be confidential.
func (d directive) String() string {
	const longest = 80

	key := strings.TrimPrefix(strings.ToLower(d.key), "default")
	mayBeVariable := d.key == strings.ToUpper(d.key)
	if key == "environment" || strings.HasPrefix(key, "setcredential") || mayBeVariable || len(d.value) > longest {
		return fmt.Sprintf("%.*s", longest, d.key)
	}
	return fmt.Sprintf("%.*s=%s", longest, d.key, d.value)
}

// all takes every assignment of a key.
func (c *conversion) all(key string) []directive {
	c.taken[key] = true
	return c.directives[key]
}

// list takes the assignments of a key that follow its last empty one, which resets it.
func (c *conversion) list(key string) []directive {
	all := c.all(key)
	for i, d := range slices.Backward(all) {
		if d.value == "" {
			return all[i+1:]
		}
	}
	return all
}

// last takes the assignment that is in effect. Its value is empty if there is none.
func (c *conversion) last(key string) directive {
	list := c.list(key)
	if len(list) == 0 {
		return c.whole
	}
	return list[len(list)-1]
}

// text takes a single value, and expands its specifiers.
func (c *conversion) text(key string) string {
	d := c.last(key)
	return c.specifiers(d, d.value)
}

// words takes a list of quoted words, and expands their specifiers.
func (c *conversion) words(key string) (words []directive) {
	for _, d := range c.list(key) {
		split, err := splitWords(d.value, strictEscapes)
		if err != nil {
			c.warn(d, "%v, so the rest of the line is ignored", err)
		}
		if len(words)+len(split) > maxItems {
			c.refuse(d, "the list has more than %d items. Shorten it", maxItems)
			return nil
		}
		for _, w := range split {
			words = append(words, directive{d.file, d.line, d.key, c.specifiers(d, w.text)})
		}
	}
	return words
}

// parsed takes the last valid value of a key. Like systemd, it skips the invalid ones.
func parsed[T any](c *conversion, key string, parse func(string) (T, error)) (value T, found bool) {
	return lastValid(c, c.list(key), parse)
}

// enabled takes a boolean, which an empty value does not reset.
func (c *conversion) enabled(key string) bool {
	on, _ := lastValid(c, c.all(key), parseBool)
	return on
}

func lastValid[T any](c *conversion, list []directive, parse func(string) (T, error)) (none T, found bool) {
	for _, d := range slices.Backward(list) {
		value, err := parse(d.value)
		if err == nil {
			return value, true
		}
		c.warn(d, "not translated: %v", err)
	}
	return none, false
}

// reportUntaken warns about each directive that is in effect and has no translation.
func (c *conversion) reportUntaken() {
	var protections []string
	for _, key := range slices.Sorted(maps.Keys(c.directives)) {
		if c.taken[key] || changesNothing(c.last(key)) {
			continue
		}
		for _, d := range c.list(key) {
			if note := adviceFor(key); note == "" && protection.MatchString(key) {
				protections = append(protections, key)
			} else {
				c.warn(d, "not translated%s", note)
			}
		}
	}
	if len(protections) > 0 {
		c.warn(c.whole, "these protections are not translated: %s", strings.Join(slices.Compact(protections), ", "))
	}
}
