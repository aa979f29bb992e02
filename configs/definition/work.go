package definition

import (
	"fmt"

	"supd/supervisor/core/template"
)

// Aliases, ConfigMaps and selectors let a short file expand into a lot of data or many comparisons. All files that are
// read together therefore share one budget. Nodes charge it whenever they are created or searched.
const (
	nodeWork       template.Work = 900
	compareWork    template.Work = 10
	lookupWork     template.Work = 60
	documentWork   template.Work = 10_000
	diagnosticWork template.Work = 3000
	// errorWork is high because an error may look for a similar name. It also bounds the number of errors.
	errorWork template.Work = 2_000_000
)

// spend charges the budget of the files that n was read from.
func (n *node) spend(w template.Work) {
	if n != nil && n.work != nil {
		n.work.Spend(w)
	}
}

// newNode returns a node at a position in the parser's file.
func (p *parser) newNode(line, col int, path string) *node {
	const usualPath = 100 // a longer path is copied for each node under it, which alone can exhaust memory
	p.work.Spend(nodeWork + template.Bytes(3*max(len(path)-usualPath, 0)))
	return &node{line: line, col: col, path: path, work: p.work}
}

// stopped returns the diagnostics of files that exhausted their budget.
func stopped(parsers []*parser, file string) (diags []Diagnostic) {
	for _, p := range parsers {
		SortDiagnostics(p.diags)
		for _, d := range p.diags {
			if !d.Warning {
				diags = append(diags, d)
			}
		}
	}
	message := "reading these definitions needs too much time or memory, " +
		"possibly because YAML aliases, ConfigMaps, variables or files expand to too much text. " +
		"Apply the files in smaller groups, and store large files on the hosts instead"
	if len(diags) >= manyErrors {
		message = fmt.Sprintf("stopped reading after %d errors. Fix them and try again", len(diags))
	}
	return append(diags, Diagnostic{File: file, Message: message})
}

// manyErrors is the number of errors at which they become the likely reason for an exhausted budget.
const manyErrors = 100

// yamlValuesPerMiB bounds the values in each MiB of a YAML document, and in any shorter one. The YAML reader cannot be
// interrupted, and needs up to 400 bytes for each.
const yamlValuesPerMiB = 300_000

// tooDense reports whether a YAML document may hold more values than its size allows.
func tooDense(text []byte) bool {
	values := 0
	for i, c := range text {
		switch c {
		case ',', '[', '{':
			values++
		case '-', '?', ':':
			if i+1 < len(text) && text[i+1] <= ' ' {
				values++
			}
		}
	}
	return values > template.Allowance(yamlValuesPerMiB, len(text))
}
