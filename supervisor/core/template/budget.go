package template

// Work measures the cost of reading a definition. One unit is about a nanosecond of CPU time, and a byte of
// memory counts as ByteWork. Work is counted and not timed, so every node accepts the same definitions.
type Work int64

const (
	// ByteWork is the cost of one byte that is allocated.
	ByteWork Work = 8
	// memberWork is what all templates of one member may cost when a definition is checked.
	memberWork Work = 600_000_000
	// nodeWork is what they may cost on the member's node, where names and lists are longer than the placeholders.
	nodeWork = 3 * memberWork
	// workPerMiB is the budget for each MiB of input, and for any smaller input. Each new field makes every definition a little
	// more expensive, so the budget has to grow with the fields, or a file that an earlier version accepted is refused.
	workPerMiB Work = 1_130_000_000
)

// Bytes returns the cost of allocating n bytes.
func Bytes(n int) Work { return Work(n) * ByteWork }

// times multiplies costs and counts. The result stays far above every budget instead of overflowing.
func times(factors ...Work) Work {
	product := 1.0
	for _, f := range factors {
		product *= float64(f)
	}
	return Work(min(product, 1<<50))
}

// Budget bounds the work that an input may cause. It is not safe for concurrent use.
type Budget struct{ left Work }

// Allowance scales a bound that is given per MiB to an input of size bytes. A smaller input counts as one MiB.
func Allowance[N int | Work](perMiB N, size int) N { return perMiB * N(max(size, 1<<20)) >> 20 }

// BudgetFor returns the budget for reading size bytes of definitions.
func BudgetFor(size int) *Budget { return &Budget{left: Allowance(workPerMiB, size)} }

// exhausted is the panic with which Spend leaves the code that Run called.
type exhausted struct{}

// Spend charges w. If the budget does not cover w, Spend does not return: it aborts the enclosing Run. HCL's evaluator
// continues after an error, so nothing else would stop a loop immediately.
func (b *Budget) Spend(w Work) {
	if b.left -= w; b.left < 0 {
		panic(exhausted{})
	}
}

// Run calls f, which may call Spend, and reports whether f finished within the budget.
func (b *Budget) Run(f func()) (finished bool) {
	defer func() {
		if r := recover(); r != nil && r != (exhausted{}) {
			panic(r)
		}
	}()
	f()
	return true
}
