package benchtest

import "testing"

func TestInterval(t *testing.T) {
	// The logarithms have a standard error of 0.0426, and Student's t for four degrees of freedom is 2.776.
	if got, want := Interval([]float64{110, 100, 110, 100, 50}, []float64{100, 110, 100, 110, 50}), "1.000 ±0.125"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
