package system

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"supd/supervisor/test/benchtest"
)

// BenchmarkSwitchover measures the gap in a planned switchover for psql and PgBouncer, which connect through a service.
func BenchmarkSwitchover(b *testing.B) {
	f := newPatroniBench(b)
	f.must(1, "supctl cluster address-pool 10.77.0.128/25")
	f.createWithAddress(servedPostgres)
	f.await(f.supd())
	f.must(1, fmt.Sprintf("supctl exec %s -- psql -c '%s'", f.primaryOf(servedPostgres), createWrites))

	var cases []*clientCase
	for _, d := range benchDrivers {
		if d.name == "psql" || d.name == "PgBouncer" {
			cases = slices.Concat(cases, d.casesOn(byAddress), d.casesOn(byNodePort))
		}
	}

	for round := range benchRounds(b) {
		f.measureSwitchover(f.endpoints(servedPostgres, round%3+1), cases)
	}
	for _, c := range cases {
		benchtest.Row(b, "switchover", c.name, c.path, c.label, medianAndMax(c.gaps))
	}
}

// measureSwitchover switches the primary over under new clients, and adds a gap to each case.
func (f *failoverBench) measureSwitchover(endpoints map[string]endpoint, cases []*clientCase) {
	var clients []*driverClient
	for _, c := range cases {
		clients = append(clients, f.startClient(c.name, endpoints[c.path], c.settings...))
	}
	awaitAll := func() {
		if err := awaitCommits(clients, time.Now(), clientPatience); err != nil {
			f.b.Fatal(err)
		}
	}

	awaitAll()
	f.must(1, "supctl switchover pg --wait")
	awaitAll()

	for i, c := range cases {
		c.gaps = append(c.gaps, clients[i].longestGap().Seconds())
		clients[i].stop()
	}
	f.await(f.supd())
}
