package unit

import (
	"cmp"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"supd/supervisor/spec"
)

// unitName is the name of a service without ".service", such as redis or redis@cache.
type unitName string

var validName = regexp.MustCompile(`^[\w:.\\][\w:.\\@-]{0,246}$`)

func (n unitName) parts() (prefix, instance string) {
	prefix, instance, _ = strings.Cut(string(n), "@")
	return prefix, instance
}

// dropInDirectories returns the directories of the drop-ins for this name, in order of precedence.
func (n unitName) dropInDirectories(roots []string) (dirs []string) {
	prefix, instance := n.parts()
	names := []string{string(n)}
	if instance != "" {
		names = append(names, prefix+"@")
	}
	for i := len(prefix) - 1; i > 0; i-- {
		if prefix[i] == '-' {
			names = append(names, prefix[:i+1])
		}
	}

	for _, root := range roots {
		for _, name := range names {
			dirs = append(dirs, path.Join(root, name+".service.d"))
		}
	}
	return dirs
}

// unescapeName reverses systemd-escape.
func unescapeName(name string) string {
	name = strings.ReplaceAll(name, "-", "/")
	if plain, err := strconv.Unquote(`"` + name + `"`); err == nil {
		return plain
	}
	return name
}

// specifierValues returns the specifiers that mean the same on every host. Those of the user describe systemd itself.
func (n unitName) specifierValues(file string) map[byte]string {
	prefix, instance := n.parts()
	final := prefix[strings.LastIndexByte(prefix, '-')+1:]
	return map[byte]string{
		'%': "%", 'n': string(n) + ".service", 'N': string(n), 'y': file, 'Y': path.Dir(file),
		'p': prefix, 'P': unescapeName(prefix), 'i': instance, 'I': unescapeName(instance), 'j': final, 'J': unescapeName(final),
		'f': path.Join("/", unescapeName(cmp.Or(instance, prefix))),
		't': "/run", 'S': "/var/lib", 'C': "/var/cache", 'L': "/var/log", 'E': "/etc", 'D': "/usr/share", 'T': "/tmp", 'V': "/var/tmp",
		'u': "root", 'U': "0", 'g': "root", 'G': "0", 'h': "/root",
	}
}

var specifier = regexp.MustCompile(`%[%a-zA-Z0-9]`)

// hostNameMarks stand for %H and %l until asTemplate replaces them. Like host names, they need no quoting.
var hostNameMarks = map[byte]string{'H': "supd-mark-of-host-name", 'l': "supd-mark-of-short-host-name"}

var hostNameTemplates = strings.NewReplacer(hostNameMarks['H'], "${member.hostname}", hostNameMarks['l'], `${split(".", member.hostname)[0]}`)

// asTemplate returns the template for an argument or for the value of a variable.
func asTemplate(text string) string { return hostNameTemplates.Replace(spec.EscapeTemplate(text)) }

// specifiers expands the specifiers in a part of a directive.
func (c *conversion) specifiers(d directive, text string) string {
	text = specifier.ReplaceAllStringFunc(text, func(found string) string {
		if value, isFixed := c.fixedSpecifiers[found[1]]; isFixed {
			return c.spend(d, value)
		}

		becomesTemplate := d.key == "Environment" || strings.HasPrefix(d.key, "Exec")
		if mark, isHostName := hostNameMarks[found[1]]; isHostName && becomesTemplate {
			return c.spend(d, mark)
		}

		value := c.hostSpecifiers[found[1]]
		if value == "" {
			c.refuse(d, "cannot expand %s. Replace it with its value, or write %%%% for a percent sign", found)
			return found
		}
		c.warn(d, "%s has this host's value in all members. To vary it, use a template such as ${node.name}", found)
		return c.spend(d, value)
	})

	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		c.refuse(d, "an escape sequence produces bytes that a definition cannot hold. Pass them from a script")
	}
	return text
}

// spend returns the result of an expansion, unless all of them together are too large.
func (c *conversion) spend(d directive, value string) string {
	wasWithinLimit := c.expanded <= maxBytes
	c.expanded += len(value)
	if c.expanded <= maxBytes {
		return value
	}
	if wasWithinLimit {
		c.refuse(d, "the unit's variables and specifiers expand to more than %d MiB. Move long values into files", maxBytes>>20)
	}
	return ""
}
