package keeper

import (
	"bytes"
	"compress/flate"
	"io"
	"strings"
	"sync"
)

// PackedEnv is an environment, deflated if it is large. It is unpacked at each exec and each write of the record, which
// takes less than a tenth of the fork's time.
type PackedEnv struct {
	plain  []string // only if it cannot be joined
	joined string   // the variables with zero bytes between them: one block of memory
	packed []byte   // the variables, each terminated by a NUL byte
}

// packFrom is the size from which an environment is worth packing.
const packFrom = 2048

// deflaters are pooled, because one is larger than any environment it packs.
var deflaters = sync.Pool{New: func() any {
	w, err := flate.NewWriter(io.Discard, flate.BestSpeed)
	if err != nil {
		panic("keeper: compress/flate rejected the compression level: " + err.Error())
	}
	return w
}}

// PackEnv packs an environment.
func PackEnv(env []string) PackedEnv {
	size := 0
	for _, kv := range env {
		size += len(kv)
		if strings.IndexByte(kv, 0) >= 0 { // packing would split it, and hide it from the check that refuses it
			return PackedEnv{plain: env}
		}
	}

	if size == 0 {
		return PackedEnv{plain: env}
	}
	if size < packFrom {
		return PackedEnv{joined: strings.Join(env, "\x00")}
	}

	var b bytes.Buffer
	w := deflaters.Get().(*flate.Writer)
	defer deflaters.Put(w)
	w.Reset(&b)
	for _, kv := range env {
		_, _ = io.WriteString(w, kv) // writing to memory cannot fail
		_, _ = w.Write([]byte{0})    // writing to memory cannot fail
	}
	_ = w.Close() // writing to memory cannot fail
	return PackedEnv{packed: bytes.Clone(b.Bytes())}
}

// Unpack returns the environment, in its order.
func (p PackedEnv) Unpack() []string {
	if p.joined != "" {
		return strings.Split(p.joined, "\x00")
	}
	if p.packed == nil {
		return p.plain
	}
	b, err := io.ReadAll(flate.NewReader(bytes.NewReader(p.packed)))
	if err != nil {
		panic("keeper: cannot decompress a stored environment, memory is corrupt: " + err.Error())
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}
