// Package guard ensures that fenced processes are killed when the node's lease expires, whatever happens to the keeper.
//
// The guard is a small process that enforces the lease if the keeper has exited or hangs. It outlives the keeper for as
// long as any fenced process runs. It reads its targets from a pipe and the deadline from a page of shared memory, so a
// kill does not depend on a disk. If the guard dies too, the kernel kills the targets through the tether.
package guard
