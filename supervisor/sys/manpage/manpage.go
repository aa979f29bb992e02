// Package manpage prints a program's manual page from the help of its commands.
package manpage

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Page holds the parts of a manual page that the help does not provide.
type Page struct {
	Section int
	Version string
	SeeAlso []string // NAME(SECTION)
}

// Command is a hidden command that prints the page of the program it belongs to.
func (p Page) Command() *cobra.Command {
	return &cobra.Command{
		Use:    "man",
		Short:  "Print the manual page",
		Long:   "Print the manual page in roff format. make install uses this command to install the page.",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := io.WriteString(c.OutOrStdout(), p.Of(c.Root()))
			return err
		},
	}
}

// Of returns the manual page of a program and all its commands, in roff.
func (p Page) Of(root *cobra.Command) string {
	b := p.begin(root.Name(), root.Short)
	b.line(".SH SYNOPSIS")
	b.line(".B " + escape(root.Name()))
	b.line(`.I COMMAND`)
	b.line(`[\fIFLAG\fR]...`)
	b.line(".SH DESCRIPTION")
	b.verbatim(root.Long)
	b.flags(".SH GLOBAL FLAGS", root.PersistentFlags())
	b.line(".SH COMMANDS")
	b.commands(root)
	p.end(b)
	return b.String()
}

// OfText returns the manual page of a program whose help is a single text.
func (p Page) OfText(name, short, help string) string {
	b := p.begin(name, short)
	b.line(".SH DESCRIPTION")
	b.verbatim(help)
	p.end(b)
	return b.String()
}

func (p Page) begin(name, short string) *roff {
	b := &roff{}
	b.line(fmt.Sprintf(`.TH %s %d "" "supd %s" "supd"`, escape(strings.ToUpper(name)), p.Section, escape(p.Version)))
	b.line(".SH NAME")
	b.line(escape(name) + ` \- ` + escape(short))
	return b
}

func (p Page) end(b *roff) {
	b.line(".SH SEE ALSO")
	var pages []string
	for _, s := range p.SeeAlso {
		name, section, _ := strings.Cut(s, "(")
		pages = append(pages, `\fB`+escape(name)+`\fR(`+section)
	}
	b.line(strings.Join(pages, ",\n"))
}

type roff struct{ strings.Builder }

func (b *roff) line(s string) { b.WriteString(s + "\n") }

// verbatim prints text with its line breaks preserved.
func (b *roff) verbatim(text string) {
	b.line(".nf")
	for line := range strings.Lines(strings.Trim(text, "\n")) {
		b.line(escape(strings.TrimRight(line, "\n")))
	}
	b.line(".fi")
}

// commands prints all runnable commands below c.
func (b *roff) commands(c *cobra.Command) {
	for _, sub := range c.Commands() {
		if sub.Hidden || sub.Name() == "help" || sub.Name() == "completion" {
			continue
		}
		if sub.HasSubCommands() {
			b.commands(sub)
			continue
		}
		b.line(".SS " + quote(strings.TrimSuffix(sub.UseLine(), " [flags]")))
		text := cmp.Or(sub.Long, sub.Short+".")
		b.verbatim(text)
		b.flags("", sub.LocalNonPersistentFlags())
		if sub.Example != "" {
			b.line(".PP")
			b.line("Examples:")
			b.verbatim(sub.Example)
		}
	}
}

func (b *roff) flags(title string, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		if title != "" {
			b.line(title)
			title = ""
		}

		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		b.line(".TP")
		b.line(`\fB` + escape(name) + `\fR \fI` + escape(value) + `\fR`)
		switch f.DefValue {
		case "", "0", "0s", "false", "[]":
		default:
			usage += " (default " + f.DefValue + ")"
		}
		b.line(escape(usage))
	})
}

// escape makes roff print s literally.
func escape(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(s)
	if strings.HasPrefix(s, ".") || strings.HasPrefix(s, "'") {
		s = `\&` + s
	}
	return s
}

// quote formats s as a single argument of a roff request.
func quote(s string) string { return `"` + strings.ReplaceAll(escape(s), `"`, `\(dq`) + `"` }
