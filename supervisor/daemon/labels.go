package daemon

import (
	"maps"
	"runtime"

	"supd/supervisor/spec"
)

// nodeLabels returns the labels that a node registers: those that every node has, and the configured ones, which win.
func nodeLabels(name string, configured map[string]string) map[string]string {
	labels := map[string]string{spec.LabelOS: runtime.GOOS, spec.LabelArch: runtime.GOARCH, spec.LabelHostname: name}
	maps.Copy(labels, configured)
	return labels
}
