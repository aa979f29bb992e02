package render

import (
	"context"
	"errors"
	"time"

	"supd/supervisor/agent/probe"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Probing holds the rendered templates from which a process's probes are built at each exec. It does not keep the facts,
// which name all members of the set.
type Probing struct {
	texts      map[string]string // by template
	ports      map[spec.IntOrString]int
	errs       map[probe.Kind]error
	host       string
	secret     bool
	runner     runner // of exec probes
	ownNetwork bool   // see probe.Resolve
	// Of are the probes that were rendered. They stay in use until newer ones are.
	Of reconcile.Probes
}

// probing renders the templates of a process's probes. It returns nil if the process has no probes.
func (rd Renderer) probing(proc spec.Process, f *template.Facts, s keeper.Start, manager Manager) *Probing {
	p := &Probing{
		texts:      map[string]string{},
		ports:      map[spec.IntOrString]int{},
		errs:       map[probe.Kind]error{},
		host:       f.Member.IP,
		secret:     rd.Part.Template.KnowsSecret(proc.Exec, proc.Files),
		runner:     runner{run: keeper.Run{Member: s.Member, Process: s.Process, MaxOutput: probe.MaxBody, Fence: s.Fence}, manager: manager},
		ownNetwork: f.Member.OwnNetwork,
	}

	// Building each probe once records the texts and ports that it needs.
	r := probe.Resolve{
		Text: func(src string) (string, error) {
			text, err := template.Render(src, f)
			p.texts[src] = text
			return text, err
		},
		Port: func(v spec.IntOrString) (int, error) {
			n, err := template.Port(v, f)
			p.ports[v] = n
			return n, err
		},
		Host: p.host,
	}
	p.Of = rd.Part.ProbesOf(proc)
	for kind, pr := range p.Of {
		if len(pr.Exec) > 0 {
			p.runner.run.Exec, p.runner.env = s.Exec, keeper.PackEnv(s.Env)
			p.runner.run.Env = nil
		}
		r.Kind = kind
		if _, err := probe.New(pr, r); err != nil {
			p.errs[kind] = err
		}
	}

	if len(p.Of) == 0 {
		return nil
	}
	return p
}

// Check builds one of the process's probes.
func (p *Probing) Check(kind probe.Kind, k Keeper) (probe.Check, error) {
	if err := p.errs[kind]; err != nil {
		return nil, err
	}
	hidden := p.secret && mayPrintSecrets(p.Of[kind])
	return probe.New(p.Of[kind], probe.Resolve{
		Text: func(src string) (string, error) { return p.texts[src], nil },
		Port: func(v spec.IntOrString) (int, error) { return p.ports[v], nil },
		Host: p.host, OwnNetwork: p.ownNetwork, Kind: kind, Secret: hidden, Runner: keeperRunner{&p.runner, k},
	})
}

// runner runs exec probes with the same user, mounts and environment as the process.
type runner struct {
	manager Manager
	run     keeper.Run
	env     keeper.PackedEnv // of run
}

// keeperRunner is a probe.Runner. It shares the runner, which is too large to copy for each probe of each member.
type keeperRunner struct {
	*runner
	keeper Keeper
}

func (r keeperRunner) RunProbe(ctx context.Context, argv []string, timeout time.Duration) (probe.Exit, error) {
	run := r.run
	run.Argv = argv
	run.Timeout = timeout
	run.Env = r.env.Unpack()

	var err error
	res, answered := r.manager.Run(ctx, run, nil)
	if !answered {
		res, err = r.keeper.Run(ctx, run)
	}
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return probe.Exit{TimedOut: true}, nil
		}
		return probe.Exit{}, err
	}
	return probe.Exit{Code: res.Code, Signal: res.Signal, Output: res.Output, TimedOut: res.TimedOut}, nil
}
