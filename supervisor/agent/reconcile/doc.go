// Package reconcile holds the agent's decisions as pure functions. The agent and the simulation both call them.
//
// [PartOf] extracts one member's part of the View. [Diff] compares that with the [Facts] of the host and returns the
// next steps, and [Observe] returns what to report. [DiffVolume] returns the next step for a volume.
//
// Nothing here reads a clock, a disk or the keeper. The caller passes in all inputs.
package reconcile
