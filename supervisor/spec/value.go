package spec

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// IntOrString is a number or a string, such as the port of a probe or maxUnavailable ("2379", "client", "25%"). It is
// stored as text.
type IntOrString string

// MarshalJSON writes a JSON number if the text is an integer.
func (v IntOrString) MarshalJSON() ([]byte, error) {
	if n, err := strconv.Atoi(string(v)); err == nil && strconv.Itoa(n) == string(v) {
		return []byte(v), nil
	}
	return json.Marshal(string(v))
}

// UnmarshalJSON accepts a JSON number or string.
func (v *IntOrString) UnmarshalJSON(b []byte) error {
	var n int
	if err := json.Unmarshal(b, &n); err == nil {
		*v = IntOrString(strconv.Itoa(n))
		return nil
	}
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("expected a number or a string")
	}
	*v = IntOrString(s)
	return nil
}

// Int returns the number, if it is one.
func (v IntOrString) Int() (int, bool) {
	n, err := strconv.Atoi(string(v))
	return n, err == nil
}

// Of resolves a number or a percentage of total. A percentage is rounded up, to at least one, as in a
// PodDisruptionBudget.
func (v IntOrString) Of(total int) (int, error) { return v.scaled(total, 99) }

// OfRoundedDown is like Of but rounds a percentage down, as the StatefulSet controller of Kubernetes does with
// maxUnavailable. The result is still at least one, since zero would block a rollout.
func (v IntOrString) OfRoundedDown(total int) (int, error) { return v.scaled(total, 0) }

// scaled resolves v, and adds bias hundredths to a percentage of total before it drops the fraction.
func (v IntOrString) scaled(total, bias int) (int, error) {
	if n, ok := v.Int(); ok {
		return n, nil
	}
	p, found := strings.CutSuffix(string(v), "%")
	n, err := strconv.Atoi(p)
	if !found || err != nil || n < 0 || n > 100 {
		return 0, fmt.Errorf("invalid value %q (expected a number or a percentage such as %q)", string(v), "25%")
	}
	return max(1, (n*total+bias)/100), nil
}

// CPUMilli parses a CPU quantity in Kubernetes notation ("1.5", "500m") into thousandths, rounded up. "" is zero.
func CPUMilli(s string) (int64, error) {
	if s == "" {
		return 0, nil
	}
	const most = 1e6 // CPUs
	n, ok := quantity(s)
	if !ok || n <= 0 || n > most {
		return 0, fmt.Errorf("%q is not a valid number of CPUs (expected a value such as %q or %q)", s, "1.5", "500m")
	}
	return roundUp(n * 1000), nil
}

// Quantity is a number of bytes in Kubernetes notation ("10Gi", "500M").
type Quantity string

// Bytes returns the number of bytes, rounded up. "" is zero.
func (q Quantity) Bytes() (int64, error) {
	if q == "" {
		return 0, nil
	}
	n, ok := quantity(string(q))
	if !ok || n < 0 || n > math.MaxInt64/2 {
		return 0, fmt.Errorf("%q is not a valid size (expected a value such as %q)", string(q), "10Gi")
	}
	return roundUp(n), nil
}

// quantityUnits are the suffixes of Kubernetes quantities. "1E3" has no suffix, but "1E" has one.
var quantityUnits = []struct {
	suffix string
	factor float64
}{
	{"Ki", 1 << 10},
	{"Mi", 1 << 20},
	{"Gi", 1 << 30},
	{"Ti", 1 << 40},
	{"Pi", 1 << 50},
	{"Ei", 1 << 60},
	{"n", 1e-9},
	{"u", 1e-6},
	{"m", 1e-3},
	{"k", 1e3},
	{"M", 1e6},
	{"G", 1e9},
	{"T", 1e12},
	{"P", 1e15},
	{"E", 1e18},
	{"", 1},
}

// quantity parses a number with a Kubernetes suffix. ok is false if s is not a number, or is NaN.
func quantity(s string) (n float64, ok bool) {
	for _, u := range quantityUnits {
		if num, found := strings.CutSuffix(s, u.suffix); found {
			n, err := strconv.ParseFloat(num, 64)
			return n * u.factor, err == nil && !math.IsNaN(n)
		}
	}
	return 0, false
}

// roundUp rounds up, but ignores floating-point error on whole numbers.
func roundUp(n float64) int64 {
	if whole := math.Round(n); math.Abs(n-whole) <= whole*1e-12 {
		return int64(whole)
	}
	return int64(math.Ceil(n))
}
