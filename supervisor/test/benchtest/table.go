// Package benchtest has the helpers that benchmarks share: a minimal program, and the tables that make bench prints.
package benchtest

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Series holds the measurements of one contender, one for each round.
type Series struct {
	Name   string
	Values []float64
}

// Median returns the middle one of values, which must not be empty.
func Median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// Compare adds a row to the table "peers": our median, and ours divided by each peer's of the same round. Peers without
// values are left out.
func Compare(b *testing.B, what, unit string, ours []float64, peers ...Series) {
	b.Helper()
	CompareIn(b, "peers", what, unit, ours, peers...)
}

// CompareIn is Compare for another table.
func CompareIn(b *testing.B, table, what, unit string, ours []float64, peers ...Series) {
	b.Helper()
	var beside []string
	for _, p := range peers {
		if len(p.Values) == 0 {
			continue
		}
		ratios := make([]float64, len(ours))
		for i := range ours {
			ratios[i] = ours[i] / p.Values[i]
		}
		beside = append(beside, p.Name+" "+spread(ratios))
	}
	Row(b, table, what+", "+unit, spread(ours), strings.Join(beside, "; "))
}

// spread formats the median, with the least and the greatest value.
func spread(values []float64) string {
	if len(values) == 1 {
		return Short(values[0])
	}
	return fmt.Sprintf("%s (%s-%s)", Short(Median(values)), Short(slices.Min(values)), Short(slices.Max(values)))
}

// Interval formats the geometric mean of the ratios of two series, with its 95% confidence interval.
func Interval(ours, theirs []float64) string {
	var sum, squares float64
	for i := range ours {
		logRatio := math.Log(ours[i] / theirs[i])
		sum, squares = sum+logRatio, squares+logRatio*logRatio
	}

	n := float64(len(ours))
	mean, freedom := sum/n, n-1
	standardError := math.Sqrt(max(squares-n*mean*mean, 0) / freedom / n)
	studentT := 1.96 + (2.37+(2.82+2.56/freedom)/freedom)/freedom // within 1% from four ratios on
	return fmt.Sprintf("%.3f ±%.3f", math.Exp(mean), math.Exp(mean+studentT*standardError)-math.Exp(mean))
}

// Short writes a figure with two significant digits, or as a whole number.
func Short(x float64) string {
	if x >= 10 {
		return strconv.FormatFloat(x, 'f', 0, 64)
	}
	return strconv.FormatFloat(x, 'g', 2, 64)
}

// Row logs a row in Markdown. If SUPD_BENCH_TABLES names a directory, it appends the row to the table's file there.
func Row(b *testing.B, table string, cells ...string) {
	b.Helper()
	row := "| " + strings.Join(cells, " | ") + " |"
	b.ReportMetric(0, "ns/op")
	b.Log(row)
	dir := os.Getenv("SUPD_BENCH_TABLES")
	if dir == "" {
		return
	}
	f, err := os.OpenFile(filepath.Join(dir, table), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		b.Fatal(err)
	}
	_, err = fmt.Fprintln(f, row)
	if err := errors.Join(err, f.Close()); err != nil {
		b.Fatal(err)
	}
}
