package spec_test

import (
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func setWithTLS(block *spec.TLSSpec, hooks spec.Hooks) *spec.StatefulSet {
	set := &spec.StatefulSet{Metadata: spec.Meta{Name: "db"}, Spec: spec.StatefulSetSpec{
		TLS:       block,
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"db"}}, Hooks: hooks}},
	}}
	spec.Default(set)
	return set
}

func TestTLSNamesAreDNSNamesOrAddresses(t *testing.T) {
	t.Parallel()
	for name, valid := range map[string]bool{
		"db": true, "db.example.com": true, "*.example.com": true, "10.0.0.1": true, "2001:db8::1": true, "DB.example.com": true, "db.example.com.": true,
		"": false, "*": false, "db.*.com": false, "db.example.com..": false, ".": false, "db:5432": false,
		"10.0.0.256": false, "fe80::1%eth0": false, "${member.name}": false, strings.Repeat("a.", 127) + "com": false,
	} {
		problems := spec.Errors(spec.Validate(setWithTLS(&spec.TLSSpec{Names: []string{name}}, nil)))
		if (len(problems) == 0) != valid {
			t.Errorf("name %q: got problems %v, want it to be valid: %t", name, problems, valid)
		}
	}
}

func TestOnCertificateNeedsATLSBlock(t *testing.T) {
	t.Parallel()
	for _, block := range []*spec.TLSSpec{nil, {}} {
		problems := spec.Errors(spec.Validate(setWithTLS(block, spec.Hooks{spec.HookOnCertificate: {Signal: "SIGHUP"}})))
		if (len(problems) > 0) != (block == nil) {
			t.Errorf("block %+v: got problems %v, want one only without a block", block, problems)
		}
	}
}

func TestNoSourceRefersToTheNamespacesCA(t *testing.T) {
	t.Parallel()
	dir := spec.SecretDir("shop", spec.CASecret)
	for _, source := range []spec.SecretSource{
		{Secret: spec.CASecret + "/" + spec.CAPrivateKey},
		{File: dir + "/" + spec.CAPrivateKey},
		{File: spec.SecretsRoot + "/" + spec.CASecret + "/" + spec.CAPrivateKey, Container: true},
		{Dir: dir},
	} {
		if ref, ok := source.Ref("shop"); ok {
			t.Errorf("source %+v refers to %s, want nothing", source, ref)
		}
	}
}
