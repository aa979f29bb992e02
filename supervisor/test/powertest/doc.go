// Package powertest gives tests a disk whose power can be cut. It is a FUSE file system that records every operation and
// every sync, and derives from that record the states that a power cut may leave. Unlike kill -9, which leaves the page
// cache intact, a cut loses unsynced data. One recorded run yields thousands of cuts.
//
//	d := powertest.Mount(t)                  the disk; needs root and /dev/fuse
//	d.Run(t, "TestPowerChild")               this test binary's test, in a process of its own, works below d.Dir
//	r := d.Record()                          what it did
//	r.Cut(at, seed).Write(dir)               a directory as a cut after `at` operations may leave it
//	r.Said(at)                               what had been acknowledged by then
//
// What may be lost: every operation on a file after its last fsync, in any mixture of 4 KiB blocks, each of which may be torn
// at 512 bytes; its length, mode and owner likewise. Every name made, moved or removed after the last fsync of
// its *directory*: the fsync of a file does not make its name safe. Operations on the same name keep their order, and a
// rename is there wholly or not at all, durable when both directories have been synced. Each cut draws how: all kept
// (kill -9), all lost, names lost in order (as a journal does), or any mixture.
//
// Goroutines: those of the FUSE server, in the test's process, which Mount's cleanup ends. The program under test must be
// another process, because one that faults on a page of its own file system can deadlock with its garbage collector.
package powertest
