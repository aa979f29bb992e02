package e2e

import (
	"math/rand/v2"
	"os"

	"github.com/rogpeppe/go-internal/testscript"
)

// spoil FILE flips a bit in every 64 bytes of a bolt file after its two meta pages, which damages every entry of the log.
// One bit in every page would not be enough, because pages are mostly unused.
func cmdSpoil(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: spoil FILE")
	}
	b, err := os.ReadFile(args[0])
	ts.Check(err)
	seed := rand.Uint64()
	ts.Logf("spoil: seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	const block = 64
	for at := 2 * os.Getpagesize(); at < len(b); at += block {
		b[at+r.IntN(min(block, len(b)-at))] ^= 1 << r.IntN(8)
	}
	ts.Check(os.WriteFile(args[0], b, 0o600))
}
