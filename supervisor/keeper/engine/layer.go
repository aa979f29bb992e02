package engine

import (
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// A restart in place keeps the writable layer of a process in an image. But an entry point that was written for Kubernetes
// expects a new root each time, and may fail on the files of its earlier run. So a process that keeps failing gets a new layer.

const (
	// maxLayerFailures is the number of consecutive failed runs after which a layer is replaced.
	maxLayerFailures = 3
	// provenUptime is how long a run must last to show that its layer works. It is longer than most startup probes wait.
	provenUptime = 10 * time.Minute
)

// layerTrial records how a process has fared on its current layer. A new keeper begins with the zero value.
type layerTrial struct {
	failures int
	// unproven means that the layer has replaced another one, and that every run on it has failed.
	unproven bool
}

// after returns the trial after a run that has ended with exit.
func (t layerTrial) after(exit keeper.Exit, lived time.Duration) layerTrial {
	// An administrator or the kernel ended a process that had started, so the layer is not the cause.
	killedFromOutside := exit.Signal == proc.SignalName(unix.SIGKILL) && exit.Why == "" && lived >= time.Second
	if killedFromOutside || lived >= provenUptime {
		return layerTrial{}
	}
	t.failures++
	return t
}

// replaceFailingLayer gives n a new layer if the process keeps failing on its current one. After an error it keeps that one.
func (p *process) replaceFailingLayer(n launch.Program) {
	if n.Exec.Root.IsZero() || p.layer.failures < maxLayerFailures {
		return
	}

	// A crash loop with another cause must not fill the disk, so only the latest unproven layer is kept.
	name := keeper.FailedLayerFiles
	if !p.layer.unproven {
		name = keeper.ReplacedLayerPrefix + strconv.FormatInt(time.Now().UnixNano(), 10)
	}
	if ex := p.keeper.launch.ReplaceLayer(n, name); ex != nil {
		p.keeper.log.Error("failed to replace the writable layer of a process", "member", p.key.member, "process", p.key.process, "err", ex)
		return
	}
	p.keeper.log.Warn("replaced the writable layer of a process that keeps failing", "member", p.key.member, "process", p.key.process)
	p.layer = layerTrial{unproven: true}
}
