package resolve

import (
	"fmt"

	"supd/supervisor/spec"
)

// tlsWarnings warns about each process of a template with TLS that would not hear of a renewed certificate.
func tlsWarnings(t spec.Template) (warnings []spec.Problem) {
	if t.TLS == spec.TLSOff {
		return nil
	}
	for _, p := range t.Processes {
		if spec.OnNewCertificate.In(p) {
			continue
		}
		warnings = append(warnings, spec.Problem{Path: "spec.tls", Warning: true, Message: fmt.Sprintf(
			"process %s has no onCertificate hook, so supd only provides the files in SUP_TLS_DIR. If the process uses them and does not "+
				"reload them automatically, add the hook, or it will serve an expired certificate within %.0f days",
			p.Name, spec.CertificateLifetime.Hours()/24)})
	}
	return warnings
}
