package spec

import "testing"

func TestCPUMilli(t *testing.T) {
	for text, want := range map[string]int64{
		"": 0, "1": 1000, "0.5": 500, "1.5": 1500, "500m": 500, "0.1": 100, "0.0001": 1, "1m": 1, "64": 64000, "0.57": 570,
	} {
		if got, err := CPUMilli(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"0", "-1", "x", "1 ", "500M", "m", "NaN", "Inf", "1e99"} {
		if got, err := CPUMilli(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}

// The expected values are those of k8s.io/apimachinery/pkg/api/resource.
func TestQuantitiesAreParsedAsInKubernetes(t *testing.T) {
	for text, want := range map[Quantity]int64{
		"": 0, "0": 0, "10": 10, "10Gi": 10 << 30, "500M": 500e6, "1Ei": 1 << 60, "1E": 1e18, "1E3": 1000, "1e3k": 1e6, "0.5Ki": 512,
		"128974848000m": 128974848, "1500m": 2, "1u": 1, "2500000000n": 3, "1.1G": 1.1e9,
	} {
		if got, err := text.Bytes(); err != nil || got != want {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []Quantity{"NaN", "nan", "NaNGi", "Inf", "-1", "5Ei", "Gi", "1Zi", "ten", "1 Gi"} {
		if got, err := text.Bytes(); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
	for text, want := range map[string]int64{"100u": 1, "1500000u": 1500, "2000000000n": 2000, "0.001k": 1000} {
		if got, err := CPUMilli(text); err != nil || got != want {
			t.Errorf("%q CPUs: got %d, %v, want %d", text, got, err, want)
		}
	}
}
