package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// outputFormat is the value of --output.
type outputFormat string

func (o *outputFormat) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVarP((*string)(o), "output", "o", "text", "output format: text or json")
}

func (o outputFormat) check() error {
	if o != "text" && !o.isJSON() {
		return usageError{fmt.Errorf("invalid value %q for --output: expected text or json", string(o))}
	}
	return nil
}

func (o outputFormat) isJSON() bool { return o == "json" }

func printJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// hostResult is what init, join and upgrade print with -o json.
type hostResult struct {
	Changed   bool   `json:"changed"`
	Node      string `json:"node"`
	ClusterID string `json:"clusterID,omitempty"`
	// Fenced lists the members that stopped during an upgrade, as NAMESPACE/NAME.
	Fenced []string `json:"fenced,omitempty"`
}

// printResult prints the result if the output format is JSON.
func (h *hostSetup) printResult(clusterID string) error {
	if !h.output.isJSON() {
		return nil
	}
	return printJSON(h.app.stdout, hostResult{Changed: h.changed, Node: h.cfg.Name, ClusterID: clusterID, Fenced: h.fenced})
}
