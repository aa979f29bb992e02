package unit

import (
	"cmp"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// The limits of the input. Real units are a hundred times smaller.
const (
	maxBytes = 1 << 20
	maxItems = 1000 // the words in all lines of one directive, or the variables of a file
)

const (
	whitespace    = " \t\r\n"
	byteOrderMark = "\ufeff"
)

// unitDirectories are where systemd looks for units and drop-ins, in order of precedence.
var unitDirectories = []string{
	"/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/transient", "/etc/systemd/system", "/run/systemd/system",
	"/run/systemd/generator", "/usr/local/lib/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system", "/run/systemd/generator.late",
}

// catHeader matches the line that systemctl cat prints before each file.
var catHeader = regexp.MustCompile(`^# (/\S+(?:\.service|service\.d/\S+\.conf))$`)

func lines(text string) []string {
	text = strings.TrimPrefix(text, byteOrderMark)
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
}

func isComment(line string) bool {
	line = strings.TrimLeft(line, whitespace)
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";")
}

// load names the unit and parses all of its files.
func (c *conversion) load(unit File, dropIns []File) {
	if len(unit.Text) > maxBytes {
		c.refuse(c.whole, "the file is larger than %d MiB. Check that it is a systemd unit", maxBytes>>20)
		return
	}

	files, isListing := []File{unit}, false
	if listed := splitListing(unit.Text); listed != nil && path.Ext(unit.Path) != ".service" {
		files, isListing = listed, true
	}
	c.whole.file = files[0].Path
	c.findName()
	if !isListing && c.unit != "" {
		files = append(files, c.installedDropIns(dropIns)...)
	}

	for _, file := range c.managerFiles() {
		c.parse(file)
	}

	size := 0
	for i, file := range append(files, dropIns...) {
		size += len(file.Text)
		switch {
		case size > maxBytes:
			c.refuse(c.whole, "the unit and its drop-ins are larger than %d MiB. Check that they are systemd's files", maxBytes>>20)
		case i > 0 && path.Ext(file.Path) != ".conf":
			c.refuse(directive{file: file.Path}, "only drop-ins (.conf) can follow a unit. Convert one unit at a time")
		default:
			c.parse(file)
		}
	}
}

// splitListing returns the files in the output of systemctl cat, or nil for other text.
func splitListing(text string) (files []File) {
	all := lines(text)
	end := len(all)
	isFollowedBySection := false // otherwise the line is a comment that only resembles a header
	for i, line := range slices.Backward(all) {
		if line := strings.TrimSpace(line); line != "" && !isComment(line) {
			isFollowedBySection = strings.HasPrefix(strings.TrimPrefix(line, byteOrderMark), "[")
		}
		header := catHeader.FindStringSubmatch(line)
		if header != nil && (i == 0 || (all[i-1] == "" && isFollowedBySection)) {
			files = append(files, File{Path: header[1], Text: strings.Join(all[i+1:end], "\n")})
			end = i
		}
	}
	if end > 0 {
		return nil
	}
	slices.Reverse(files)
	return files
}

// parseListing reads the output of systemctl cat.
func (c *conversion) parseListing(listing string) {
	for _, file := range splitListing(listing) {
		c.parse(file)
	}
}

// ServiceSettings returns the values of each directive in the [Service] sections of the output of systemctl cat. It omits
// ImportDropIn, and the directives that a conversion does not need.
func ServiceSettings(listing string) map[string][]string {
	c := newConversion("", Options{})
	c.parseListing(listing)

	settings := map[string][]string{}
	for key, directives := range c.directives {
		for _, d := range directives {
			settings[key] = append(settings[key], d.value)
		}
	}
	return settings
}

func (c *conversion) findName() {
	file, err := filepath.Abs(c.whole.file)
	if err != nil {
		c.refuse(c.whole, "cannot locate the unit: %v", err)
		return
	}
	c.absolutePath = file

	isInstalled := slices.Contains(unitDirectories, path.Dir(file))
	if isInstalled && !strings.Contains(file, "@") {
		file = c.Host.resolve(file) // it may be an alias
	}

	// The unit's name selects its drop-ins, so a name for the set must not replace it.
	name, isService := strings.CutSuffix(path.Base(file), ".service")
	prefix, _ := unitName(name).parts()
	given := unitName(strings.TrimSuffix(c.Name, ".service"))
	givenPrefix, givenInstance := given.parts()
	switch namesInstance := strings.HasPrefix(c.Name, prefix+"@"); {
	case namesInstance || !isService:
		name = string(given)
	case strings.HasSuffix(name, "@"): // the same instance on another host needs another name for its set
		name += givenInstance
	}

	switch {
	case !isService && c.Name == "":
		c.refuse(c.whole, "only services can be converted, and this file's name does not end in .service. If it is a service, specify --name NAME")
	case strings.HasSuffix(name, "@"):
		c.refuse(c.whole, "the unit is a template. Specify its instance with --name %s@INSTANCE", cmp.Or(givenPrefix, prefix))
	case !validName.MatchString(name):
		c.refuse(c.whole, "%q is not a valid name for a unit. Rename its file, or correct --name", name)
	default:
		c.unit = unitName(name)
	}
}

// installedDropIns reads the drop-ins that systemd would apply, except for those that the caller has passed. A unit outside
// systemd's directories gets only the ones beside it.
func (c *conversion) installedDropIns(passed []File) []File {
	own := c.absolutePath
	roots := []string{path.Dir(own)}
	if rank := slices.Index(unitDirectories, roots[0]); rank >= 0 {
		roots = unitDirectories
		c.warnIfReplaced(own, roots[:rank])
	}

	dirs := c.unit.dropInDirectories(roots)
	for _, alias := range c.aliases(roots) {
		dirs = append(dirs, alias.dropInDirectories(roots)...)
	}
	for _, root := range roots {
		dirs = append(dirs, path.Join(root, "service.d"))
	}
	return c.readDropIns(dirs, passed)
}

// managerFiles reads systemd's own configuration, which can change the defaults of all units.
func (c *conversion) managerFiles() []File {
	const main = "/etc/systemd/system.conf"
	text, err := c.Host.read(main)
	if err != nil && c.Host.stat(main) != nil {
		c.warn(c.whole, "cannot read this host's defaults for units: %v", err)
	}
	dirs := []string{main + ".d", "/run/systemd/system.conf.d", "/usr/local/lib/systemd/system.conf.d", "/usr/lib/systemd/system.conf.d"}
	return append([]File{{Path: main, Text: text}}, c.readDropIns(dirs, nil)...)
}

// readDropIns reads the drop-ins in directories that are listed in order of precedence.
func (c *conversion) readDropIns(dirs []string, passed []File) (files []File) {
	byName := map[string]string{}
	for _, dir := range slices.Backward(dirs) {
		names, err := c.Host.list(dir)
		if err != nil {
			c.refuse(c.whole, "cannot look for drop-ins: %v. Run the command as root", err)
		}
		for _, name := range names {
			if path.Ext(name) == ".conf" && name[0] != '.' {
				byName[name] = path.Join(dir, name)
			}
		}
	}
	for _, file := range passed {
		delete(byName, path.Base(file.Path))
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		text, err := c.Host.read(byName[name])
		if err != nil {
			c.refuse(c.whole, "cannot read a drop-in: %v", err)
		}
		files = append(files, File{Path: byName[name], Text: text})
	}
	return files
}

// aliases returns the unit's other names. Like systemd, it compares only the name of a link's target.
func (c *conversion) aliases(roots []string) (names []unitName) {
	_, instance := c.unit.parts()
	nameOf := func(file string) unitName {
		return unitName(strings.TrimSuffix(strings.Replace(path.Base(file), "@.service", "@"+instance, 1), ".service"))
	}

	for _, root := range roots {
		for _, link := range c.Host.glob(root + "/*.service") {
			name := nameOf(link)
			if _, its := name.parts(); its == instance && name != c.unit && nameOf(c.Host.resolve(link)) == c.unit {
				names = append(names, name)
			}
		}
	}
	return names
}

func (c *conversion) warnIfReplaced(own string, preferred []string) {
	for _, dir := range preferred {
		other := path.Join(dir, path.Base(own))
		if info := c.Host.stat(other); info != nil && info.Mode().IsRegular() && c.Host.resolve(other) != c.Host.resolve(own) {
			c.warn(c.whole, "systemd uses %s instead of this file. Convert that one to get the installed service", other)
		}
	}
}

// ImportDropIn is the name of the drop-in with which an import replaces the unit's commands by supd's own.
const ImportDropIn = "zz-moved-to-supd.conf"

// parse joins a file's continued lines, and adds its directives. It skips ImportDropIn, because the definition of an imported unit would
// otherwise run supd's proxy instead of the server.
func (c *conversion) parse(file File) {
	if path.Base(file.Path) == ImportDropIn {
		c.IsImported = true
		return
	}

	var section string
	var joined strings.Builder
	at := directive{file: file.Path}

	for i, line := range append(lines(file.Text), "") {
		if isComment(line) { // even within a continued line
			continue
		}
		if joined.Len() == 0 {
			at.line = i + 1
		}
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) {
			c.refuse(at, "the line is not valid UTF-8 text. Save the file as UTF-8")
			return
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			joined.WriteString(line[:len(line)-1] + " ")
			continue
		}

		line = strings.Trim(joined.String()+line, whitespace)
		joined.Reset()
		switch {
		case line == "":
		case line[0] != '[':
			c.add(at, section, line)
		case strings.HasSuffix(line, "]"):
			section = line[1 : len(line)-1]
		default:
			c.refuse(at, "the section header is invalid. End the line with ]")
		}
	}
}

func (c *conversion) add(d directive, section, line string) {
	key, value, isAssignment := strings.Cut(line, "=")
	if !isAssignment {
		c.warn(d, "the line has no =, so systemd ignores it too")
		return
	}
	d.key, d.value = strings.Trim(key, whitespace), strings.Trim(value, whitespace)

	if slices.Contains([]string{"Requires", "Requisite", "BindsTo", "Wants"}, d.key) {
		c.dependencies = append(c.dependencies, strings.Fields(d.value)...)
	}

	switch {
	case section == "Manager":
		if key := managerDefaults[d.key]; key != "" {
			c.directives[key] = append(c.directives[key], d)
		}
	case strings.HasPrefix(section, "X-"), strings.HasPrefix(d.key, "X-"), isIrrelevant(d):
	case section != "Service" && d.key != "SourcePath":
		c.warn(d, "not translated, because a set has no conditions or dependencies, and supd reads only [Service]%s", adviceFor(d.key))
	case aliases[d.key] != nil:
		for _, key := range aliases[d.key] {
			c.directives[key] = append(c.directives[key], d)
		}
	default:
		c.directives[d.key] = append(c.directives[d.key], d)
	}
}
