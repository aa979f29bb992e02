package unit

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// checkSockets refuses a service that gets a socket from systemd, although it has no Sockets directive.
func (c *conversion) checkSockets() {
	inUse := slices.Clone(c.dependencies)
	patterns := []string{"/run/systemd/units/invocation:*.socket"}
	for _, dir := range unitDirectories {
		patterns = append(patterns, dir+"/*.wants/*.socket", dir+"/*.requires/*.socket")
	}
	for _, pattern := range patterns {
		for _, link := range c.Host.glob(pattern) {
			inUse = append(inUse, strings.TrimPrefix(path.Base(link), "invocation:"))
		}
	}

	for _, socket := range inUse {
		if path.Ext(socket) == ".socket" && c.serviceOf(socket) == string(c.unit)+".service" {
			c.refuse(c.whole, "the service gets a socket from %s, but supd passes no sockets. "+
				"Make the program open its own, remove any dependency on the socket, and run: systemctl disable --now %[1]s", socket)
		}
	}
}

// serviceOf returns the service that a socket activates.
func (c *conversion) serviceOf(socket string) (service string) {
	for _, dir := range append([]string{path.Dir(c.absolutePath)}, unitDirectories...) {
		service = cmp.Or(service, c.Host.fact(path.Join(dir, socket), `\s*Service\s*=\s*(\S+)`))
	}
	return cmp.Or(service, strings.TrimSuffix(socket, ".socket")+".service")
}

// startsContainer matches a command that asks a container daemon for a container, unless it is in a comment.
var startsContainer = regexp.MustCompile(`(?im)^(?:[^#\n]*[ \t/;&|("'${])?(?:docker|docker-compose|nerdctl)["'}]*[ \t](?:.*[ \t])?(?:run|start|up|create)(?:\s|$)`)

// checkContainers refuses volumes that the server would not use. Docker's daemon mounts the host's path, and not the member's.
func (c *conversion) checkContainers() {
	if len(c.Set.Spec.Volumes) == 0 {
		return
	}
	for _, cmd := range slices.Concat(c.commands("ExecStartPre"), c.commands("ExecStart")) {
		texts := []string{strings.Join(cmd.words, " ")}
		for word := range strings.FieldsSeq(texts[0]) {
			texts = append(texts, c.Host.script(word))
		}
		if slices.ContainsFunc(texts, startsContainer.MatchString) {
			c.refuse(cmd.at, "the command starts a Docker container, which runs outside the member and cannot use its volumes. "+
				`Instead, write a set whose process has the container's image, with images = "Pull"`)
		}
	}
}

// script returns the text of a shell script with its continued lines joined, or "" for any other word of a command.
func (h Host) script(word string) string {
	name := h.program(word)
	if info := h.stat(name); info == nil || info.Size() > maxBytes || !path.IsAbs(name) {
		return ""
	}
	text, err := h.read(name)
	if isScript := strings.HasPrefix(text, "#!") || path.Ext(name) == ".sh"; err != nil || !isScript {
		return ""
	}
	return strings.ReplaceAll(text, "\\\n", " ")
}

// otherWays follows the refusal of a unit whose data has a better way into supd.
func (c *conversion) otherWays() []Finding {
	if !strings.HasPrefix(path.Base(c.whole.file), "postgresql") {
		return nil
	}
	const advice = "to keep PostgreSQL's unit and scripts, use the drop-in from reference/units.md in the manual. " +
		"To run its data without the unit, follow guides/import.md"
	return []Finding{{File: c.whole.file, Message: advice, Refuses: true}}
}
