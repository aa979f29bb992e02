package resolve

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestEachProcessWithoutACertificateHookIsNamed(t *testing.T) {
	t.Parallel()
	got := tlsWarnings(spec.Template{TLS: spec.TLSRequired, Processes: []spec.Process{
		{Name: "main", Hooks: spec.Hooks{spec.HookOnCertificate: {Signal: "SIGHUP"}}},
		{Name: "proxy"},
	}})
	if len(got) != 1 || !got[0].Warning || !strings.HasPrefix(got[0].Message, "process proxy ") {
		t.Errorf("got %+v, want one warning about the process proxy", got)
	}
}
