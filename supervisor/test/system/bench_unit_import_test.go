package system

import (
	"fmt"
	"testing"

	"supd/supervisor/test/benchtest"
)

// BenchmarkUnitImport measures how long a service is down during its import, and during systemctl restart. The service
// itself records when it gets its stop signal and when it starts. Its data consists of files of 1 MiB.
func BenchmarkUnitImport(b *testing.B) {
	const rounds, allowance = 5, 3.0 // seconds
	lab := newTakeoverLab(b)
	if err := lab.Do("up"); err != nil {
		b.Fatal(err)
	}
	run := func(command string) string {
		out, err := lab.Command(1, "sh", "-ec", "cd /root; "+command).CombinedOutput()
		if err != nil {
			b.Fatalf("%s: %v: %s", command, err, out)
		}
		return string(out)
	}
	downtime := func(command string) float64 {
		run(`starts=$(wc -l </srv/out/starts); ` + command + `; timeout 60 sh -c "until [ \$(wc -l </srv/out/starts) -gt $starts ]; do sleep 0.1; done"`)
		var stopped, started float64
		if _, err := fmt.Sscan(run("cat /srv/out/stopped; tail -n 1 /srv/out/starts | cut -d' ' -f2"), &stopped, &started); err != nil {
			b.Fatal(err)
		}
		return started - stopped
	}

	run("sh ledger.sh")
	for _, gib := range []int{1, 10} {
		run(fmt.Sprintf("head -c %dG /dev/zero | split -a 4 -b 1M - /srv/ledger/part; sync -f /srv/ledger", gib))
		var imports, restarts []float64
		for range rounds {
			restarts = append(restarts, downtime("systemctl reset-failed; systemctl restart ledger"))
			imports = append(imports, downtime(importLedger))
			run(undoLedger)
		}

		benchtest.CompareIn(b, "unit", fmt.Sprintf("Downtime with %d GiB", gib), "s", imports,
			benchtest.Series{Name: "systemctl restart", Values: restarts})
		if longer := benchtest.Median(imports) - benchtest.Median(restarts); longer > allowance {
			b.Errorf("with %d GiB, the service was down %.1f s longer than in a restart, want at most %v s", gib, longer, allowance)
		}
	}
}
