package render

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/probe"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// Rendering is a member's definition with all templates resolved. It holds only values, and nothing is written yet.
type Rendering struct {
	// Programs describes the processes that run a built-in Program.
	Programs []Program
	// Shells says which shell each container gets as sh.
	Shells state.Shells

	Starts map[string]keeper.Start
	Probes map[string]*Probing // by process
	// Manager is that of the main process.
	Manager Manager
	Facts   map[string]*template.Facts
	base    *template.Facts
	Init    []InitStep
	Files   []File
	Layers  []Layer
	Hiding  []keeper.Mount // see isolationMounts and planPaths
	covers  map[string]*pathCover
	shells  map[string]chosenShell // by process
	// Execs are the template's, with each subPathExpr turned into a subPath.
	Execs []spec.Exec
	// dataDirs are the paths of the volumes on the host.
	dataDirs []string
	// volumes identify the data directories. They are nil if the member already runs.
	volumes []keeper.Volume
	// hosts, resolv and nss are the member's own /etc/hosts, resolv.conf and
	// nsswitch.conf; nil: it sees the host's.
	hosts, resolv, nss []byte
	Sources            SecretSources
}

// InitStep is a rendered init step.
type InitStep struct {
	Spec spec.InitStep
	Exec keeper.Exec
}

// InitRun returns the keeper's request for an init step. It takes the main process's lock, so that the step never overlaps with
// leftovers from an earlier start.
func (rd Renderer) InitRun(r *Rendering, s InitStep) keeper.Run {
	main := r.Starts[rd.Part.Template.Processes[0].Name]
	timeout := spec.DefaultInitTimeout.D()
	if s.Spec.Timeout != nil && s.Spec.Timeout.D() > 0 {
		timeout = s.Spec.Timeout.D()
	}
	return keeper.Run{
		Member: main.Member, Process: main.Process, Epoch: main.Epoch, Lock: main.Lock, Fence: main.Fence,
		Grace: reconcile.TemplateStopTimeout(rd.Part.Template.Processes[0]),
		Exec:  s.Exec, Timeout: timeout, Limits: LimitsOf(rd.Part.InitLimits(s.Spec)), Log: keeper.LogPath(rd.LogDir(), spec.InitProcess(s.Spec.Name)),
	}
}

// Views returns the mounts of each process and init step.
func (r *Rendering) Views() [][]keeper.Mount {
	var views [][]keeper.Mount
	for _, name := range slices.Sorted(maps.Keys(r.Starts)) {
		views = append(views, r.Starts[name].Mounts)
	}
	for _, s := range r.Init {
		views = append(views, s.Exec.Mounts)
	}
	return views
}

// factsOf returns the variables for the member's templates.
func (rd Renderer) factsOf(dirs map[string]volumes.Dir) *template.Facts {
	p := rd.Part
	m := p.Member
	service := p.Service
	f := &template.Facts{
		Set: template.Set{
			Name: m.Set, Replicas: p.Set.Replicas(), Service: service,
			FQDN: spec.ServiceFQDN(service, m.Namespace, p.Cluster.Zone), Formed: p.Set.Formed,
		},
		Volumes: map[string]string{}, Artifacts: map[string]string{},
		Node: template.Node{Name: rd.Node, CPUs: goruntime.NumCPU(), Memory: hostMemory()},
	}
	f.TLS, f.TLSDir = p.Template.TLS, rd.TLSDir()
	if p.Node != nil {
		f.Node.Address, f.Node.Labels = p.Node.HostIP, p.Node.Labels
	}

	f.Members, _ = rd.Set.all(p.Service)
	f.Unlisted, f.DesiredPeers = rd.Set.Unlisted, rd.Set.desiredPeers(p.Service)
	f.Member = memberFacts(p.Service, p.Cluster.Zone, m)
	f.Member.OwnNetwork, f.Member.IPv6 = p.OwnNetwork(), p.Cluster.Pool.IPv6Of(m.IP)

	for name, d := range dirs {
		f.Volumes[name] = rd.pathInMember(name, d)
	}
	for _, s := range p.Template.Scratch {
		f.Volumes[s.Name] = rd.Scratch(s.Name)
	}
	for _, a := range p.Template.Artifacts {
		f.Artifacts[a.Name] = rd.artifactDir(rd.DataDir, a)
	}
	return f
}

// Render resolves all templates of the member. It reads the user database and the host's resolv.conf, and changes
// nothing.
func (rd Renderer) Render(epoch uint64, dirs map[string]volumes.Dir) (*Rendering, error) {
	r := &Rendering{
		Starts:  map[string]keeper.Start{},
		Probes:  map[string]*Probing{},
		Facts:   map[string]*template.Facts{},
		base:    rd.factsOf(dirs),
		Sources: newSecretSources(rd.Part.Member.Epoch),
	}
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		r.dataDirs = append(r.dataDirs, dirs[name].Data)
	}
	if rd.Part.Template.SystemdDefaults {
		name, err := os.Hostname()
		if err != nil {
			return nil, failure.Newf(spec.ReasonCannotStart, "cannot read the host's name: %v", err)
		}
		r.base.Member.Hostname = name
	}
	maps.Copy(r.Sources.Sums, rd.given.Sums)
	rd.allowPublic(r.base)
	defer r.base.ShareBudget()()

	// These parts are the same for all processes and init steps.
	shared := rd.sharedMounts(dirs)
	if err := rd.renderEtc(r); err != nil {
		return nil, err
	}
	var err error
	if r.Hiding, err = rd.isolationMounts(dirs); err != nil {
		return nil, failure.Newf(spec.ReasonCannotStart, "cannot hide the directories of other members: %v", err)
	}
	var pathMounts []keeper.Mount
	if r.covers, pathMounts, err = rd.planPaths(dirs); err != nil {
		return nil, failure.Newf(spec.ReasonCannotStart, "cannot show the member's volumes at their former paths: %v", err)
	}
	r.Hiding = append(r.Hiding, pathMounts...)
	if !rd.running {
		if r.volumes, err = identifyVolumes(dirs); err != nil {
			return nil, err
		}
	}

	var mainFiles []keeper.Mount
	for i := range rd.Part.Template.Processes {
		fileMounts, err := rd.addProcess(r, i, epoch, dirs, shared)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			mainFiles = fileMounts
		}
	}

	// Init steps have no files of their own. They see those of the main process.
	for _, s := range rd.Part.Template.Init {
		vars := append(rd.failoverVars(), template.Var{Name: "SUP_ATTEMPT", Value: "1"})
		x, _, _, err := rd.exec("init step "+s.Name, s.Exec, s.Privileges, r, dirs, shared, vars)
		if err != nil {
			return nil, err
		}
		if err := applyLimits(&x, "init step "+s.Name, s.Limits); err != nil {
			return nil, err
		}
		x.Mounts = slices.Concat(x.Mounts, mainFiles, rd.nodeMounts(r, s.Exec, dirs))
		rd.useImage(r, &x, s.Exec, initLayer, s.Name)
		r.Init = append(r.Init, InitStep{Spec: s, Exec: x})
	}

	if err := rd.chooseShells(r); err != nil {
		return nil, err
	}
	return r, nil
}

// addProcess renders the template's process at index into r. It returns the mounts of the process's files.
func (rd Renderer) addProcess(r *Rendering, index int, epoch uint64, dirs map[string]volumes.Dir, shared []keeper.Mount) ([]keeper.Mount, error) {
	proc := rd.Part.Template.Processes[index]
	vars := append(rd.programVars(index), rd.failoverVars()...)
	if index == 0 {
		vars = append(vars, rd.ArchiveVars()...)
	}
	x, f, acc, err := rd.exec(processTitle(proc.Name), proc.Exec, proc.Privileges, r, dirs, shared, vars)
	if err != nil {
		return nil, err
	}
	rd.hideProcessTemplates(proc, f)
	if index > 0 {
		rd.hideConfiguration(x.Mounts)
	}

	defs, err := rd.filesOf(proc, r)
	if err != nil {
		return nil, failure.Newf(spec.ReasonSecretMissing, "cannot load the secret files of process %s: %v", proc.Name, err)
	}
	files, fileMounts, err := rd.renderFiles(proc, defs, f, acc, dirs, x.Mounts)
	if err != nil {
		return nil, err
	}
	r.Files = append(r.Files, files...)
	x.Mounts = slices.Concat(x.Mounts, fileMounts, rd.nodeMounts(r, proc.Exec, dirs))
	rd.useImage(r, &x, proc.Exec, ProcessLayer, proc.Name)

	if err := applyLimits(&x, "process "+proc.Name, proc.Limits); err != nil {
		return nil, err
	}
	lock := ""
	if name := rd.lockVolume(dirs); name != "" {
		lock = dirs[name].Lock(proc.Name)
	}
	start := keeper.Start{
		Member:   rd.Part.Key.String(),
		Process:  proc.Name,
		Epoch:    epoch,
		Exec:     x,
		Limits:   LimitsOf(proc.Limits),
		Lock:     lock,
		LogDir:   rd.LogDir(),
		Output:   proc.Output,
		Settings: reconcile.SettingsOf(rd.Part, proc, rd.LogMax),
		Notify:   usesNotify(proc),
		Watchdog: watchdogOf(proc),
	}
	start.PreStop = keeperPreStop(proc, f)

	r.Starts[proc.Name] = start
	start.Exec = withoutRepository(start.Exec)
	rd.addProgram(r, proc, files, start)
	manager := rd.managerOf(proc)
	if manager != (Manager{}) {
		r.Manager = manager
	}
	r.Probes[proc.Name] = rd.probing(proc, f, start, manager)
	r.Facts[proc.Name] = f
	return fileMounts, nil
}

// exec resolves what processes and init steps have in common.
func (rd Renderer) exec(
	what string, e spec.Exec, p spec.Privileges, r *Rendering, dirs map[string]volumes.Dir, shared []keeper.Mount, more []template.Var,
) (keeper.Exec, *template.Facts, Account, error) {
	bad := func(err error) (keeper.Exec, *template.Facts, Account, error) {
		return keeper.Exec{}, nil, Account{}, err
	}
	acc, err := rd.AccountOf(e, e.User, e.Group, e.SupplementaryGroups)
	if err != nil {
		return bad(err)
	}
	imageEnv, err := rd.imageOf(e).environment()
	if err = cmp.Or(err, checkNonRoot(e, p, acc)); err != nil {
		return bad(err)
	}

	// The environment comes first, because the other templates may use its variables.
	defined := e
	if e.Env, err = rd.varsOf(what, e, r); err != nil {
		return bad(failure.Newf(spec.ReasonSecretMissing, "cannot load the secret environment variables of %s: %v", what, err))
	}
	base := slices.Concat(template.BaseEnv(acc.Home, acc.Name), imageEnv, r.base.Environment(), more)
	if len(imageEnv) > 0 {
		base = xslices.LastOfEach(base, func(v template.Var) string { return v.Name })
	}
	if rd.Part.Template.SystemdDefaults {
		if base, err = unitVars(base); err != nil {
			return bad(err)
		}
	}
	env, f, err := r.base.RenderEnv(base, e.Env)
	rd.hideEnv(what, e.Env, f, err)
	if err != nil {
		return bad(failure.Newf(spec.ReasonTemplateFailed, "cannot render the environment of %s: %v", what, err))
	}
	rd.hideTemplates("the command of "+what, e.Env, []any{e.Command, e.Args, e.WorkingDir, e.Mounts}, f)

	x := keeper.Exec{SetUser: acc.Set, UID: acc.UID, GID: acc.GID, Groups: acc.Groups, Umask: 0o022, NoNewPrivs: true, Address: rd.address()}
	for _, v := range env {
		x.Env = append(x.Env, v.Name+"="+v.Value)
	}
	for _, v := range e.Env {
		if v.FromFile != "" && f.Secret[v.Name] {
			x.Secrets = append(x.Secrets, keeper.SecretEnv{Name: v.Name, File: v.FromFile, Text: true, Origin: rd.originOf(v, defined, base)})
		}
	}

	args := newSecretArgs(defined, e.Env, f)
	for i, src := range slices.Concat(e.Command, e.Args) {
		s, err := args.render(i, src, f)
		if err != nil {
			return bad(failure.Newf(spec.ReasonTemplateFailed, "cannot render the command of %s: %v", what, err))
		}
		x.Argv = append(x.Argv, s)
	}
	if len(x.Argv) == 0 {
		return bad(failure.Newf(spec.ReasonCannotStart, "%s has no command", what))
	}
	if x.Dir, err = template.Render(e.WorkingDir, f); err != nil {
		return bad(failure.Newf(spec.ReasonTemplateFailed, "cannot render the working directory of %s: %v", what, err))
	}
	if e.Umask != "" {
		n, err := strconv.ParseUint(e.Umask, 8, 9)
		if err != nil {
			return bad(failure.Newf(spec.ReasonCannotStart, "invalid umask %q for %s: expected an octal value such as 0022", e.Umask, what))
		}
		x.Umask = int(n)
	}

	x.IgnoreSIGPIPE = rd.Part.Template.SystemdDefaults
	if rd.Privileged && !rd.Part.Template.SystemdDefaults {
		x.Hostname = rd.Part.Key.Name()
	}

	// The definition's own mounts precede those that supd adds, which leave out targets that are already taken.
	x.Mounts = append(x.Mounts, shared...)
	if e.Mounts, err = withSubPaths(what, rd.withoutAliases(e), f); err != nil {
		return bad(err)
	}
	r.Execs = append(r.Execs, e)
	own, err := rd.ownMounts(what, e.Mounts, dirs)
	if err != nil {
		return bad(err)
	}
	x.Mounts = append(x.Mounts, own...)
	for _, m := range rd.etcMounts(r, e, x.Mounts) {
		m.IfPossible = true // optional, because the definition does not request them
		x.Mounts = append(x.Mounts, m)
	}
	x.Mounts = append(x.Mounts, rd.containerMounts(e, x.Mounts)...)
	x.Mounts = append(x.Mounts, rd.authorityMounts(e)...)
	x.Mounts = append(x.Mounts, rd.dbManagerMounts(e)...)
	x.Mounts = append(x.Mounts, rd.restoreTestMounts(e, x.Mounts, dirs)...)
	x.Mounts = append(x.Mounts, rd.permittedMounts(e, x.Mounts)...)

	x.Isolated = rd.isolated()
	x.PrivateIPC = rd.privateIPC()
	x.Volumes = r.volumes
	x.Confined, x.ForeignPaths = rd.Part.Ruled(), rd.Part.ForeignPaths
	if err := rd.nameOwnUser(&x, e.User, r); err != nil {
		return bad(err)
	}
	rd.confine(&x, p, dirs)
	return x, f, acc, nil
}

// sharedMounts returns the mounts that every process and init step sees.
func (rd Renderer) sharedMounts(dirs map[string]volumes.Dir) []keeper.Mount {
	var out []keeper.Mount
	t := rd.Part.Template
	for _, vol := range rd.Part.Volumes {
		if target := t.VolumeMounts[vol.Template]; target != "" {
			out = append(out, keeper.Mount{Source: dirs[vol.Template].Data, Target: target, Replaces: rd.mayCoverOldPaths()})
		}
	}
	for _, s := range t.Scratch {
		if s.MountPath != "" {
			out = append(out, keeper.Mount{Source: rd.Scratch(s.Name), Target: s.MountPath})
		}
	}
	if !rd.isolated() { // otherwise isolationMounts has them
		out = append(out, rd.artifactMounts(rd.DataDir)...)
	}
	return out
}

// withSubPaths returns a copy of mounts in which each subPathExpr is rendered as the subPath.
func withSubPaths(what string, mounts []spec.Mount, f *template.Facts) ([]spec.Mount, error) {
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		if m.SubPathExpr == "" {
			continue
		}
		sub, err := template.Render(m.SubPathExpr, f)
		if err != nil {
			return nil, failure.Newf(spec.ReasonTemplateFailed, "cannot render the subPathExpr for %s in %s: %v", m.MountPath, what, err)
		}
		if filepath.Clean(sub) == "." {
			return nil, failure.Newf(spec.ReasonTemplateFailed, "the subPathExpr for %s in %s produces an empty path", m.MountPath, what)
		}
		mounts[i].SubPath, mounts[i].SubPathExpr = sub, ""
	}
	return mounts, nil
}

// ownMounts returns the mounts of one process or init step.
func (rd Renderer) ownMounts(what string, mounts []spec.Mount, dirs map[string]volumes.Dir) ([]keeper.Mount, error) {
	var out []keeper.Mount
	for _, m := range mounts {
		root, ok := rd.MountSource(m, dirs)
		if !ok {
			return nil, failure.Newf(spec.ReasonCannotStart, "%s mounts %q, which is neither a volume nor a scratch directory", what, m.Volume)
		}
		if m.SubPath != "" && !filepath.IsLocal(m.SubPath) {
			return nil, failure.Newf(spec.ReasonCannotStart, "subPath %q of %s points outside the volume", m.SubPath, what)
		}

		mount := keeper.Mount{Source: filepath.Join(root, m.SubPath), Target: m.MountPath, ReadOnly: m.ReadOnly}
		if m.HostPath != "" {
			mount.HostType = cmp.Or(m.HostPathType, keeper.HostAny)
		} else {
			mount.Replaces = rd.mayCoverOldPaths()
		}
		if m.SubPath != "" {
			mount.Beneath = root
		}
		out = append(out, mount)
	}
	return out, nil
}

// MountSource returns the volume, scratch directory or host path that a mount exposes, in whole or in part.
func (rd Renderer) MountSource(m spec.Mount, dirs map[string]volumes.Dir) (string, bool) {
	if m.HostPath != "" {
		return filepath.Clean(m.HostPath), true
	}
	name := m.Volume
	if d, ok := dirs[name]; ok {
		return d.Data, true
	}
	for _, s := range rd.Part.Template.Scratch {
		if s.Name == name {
			return rd.Scratch(name), true
		}
	}
	return "", false
}

// usesNotify reports whether one of the process's probes uses sd_notify.
func usesNotify(p spec.Process) bool {
	return slices.ContainsFunc([]*spec.Probe{p.Startup, p.Readiness, p.Liveness}, func(x *spec.Probe) bool { return x != nil && x.Notify })
}

// watchdogOf returns how often the process must ping the watchdog, or 0 if it has none.
func watchdogOf(p spec.Process) time.Duration {
	if p.Liveness == nil || !p.Liveness.Notify {
		return 0
	}
	return probe.TimingOf(p.Liveness).Period
}

// applyLimits sets the limits that do not need cgroups.
func applyLimits(x *keeper.Exec, what string, limits *spec.Limits) error {
	if limits == nil {
		return nil
	}

	x.Nice, x.OOMScore = limits.Nice, limits.OOMScore
	x.Rlimits = map[string]uint64{}
	if limits.Nofile > 0 {
		x.Rlimits["nofile"] = limits.Nofile
	}
	if limits.Core != nil {
		x.Rlimits["core"] = uint64(*limits.Core)
	}
	for _, name := range slices.Sorted(maps.Keys(limits.Rlimits)) {
		n, err := spec.ParseRlimit(limits.Rlimits[name])
		if err != nil {
			return failure.Newf(spec.ReasonCannotStart, "invalid %s limit for %s: %v", name, what, err)
		}
		x.Rlimits[name] = n
	}
	return nil
}

// LimitsOf returns the limits that need cgroups, or nil if there are none.
func LimitsOf(limits *spec.Limits) *keeper.Limits {
	if limits == nil {
		return nil
	}
	l := keeper.Limits{PidsMax: limits.Pids, IOWeight: limits.IOWeight}
	// Both were validated when the definition was applied.
	l.MemoryMax, _ = limits.Memory.Bytes()
	l.CPUMilli, _ = spec.CPUMilli(limits.CPU)
	if l == (keeper.Limits{}) {
		return nil
	}
	return &l
}

// lockVolume returns the template of the volume that holds the member's locks, or "". It is the oldest in dirs, so that
// adding a volume does not move them.
func (rd Renderer) lockVolume(dirs map[string]volumes.Dir) string {
	var oldest *state.Volume
	for _, vol := range rd.Part.Volumes {
		if _, there := dirs[vol.Template]; there && (oldest == nil || vol.CreatedAt.Before(oldest.CreatedAt)) {
			oldest = vol
		}
	}
	if oldest == nil {
		return ""
	}
	return oldest.Template
}

// failoverVars returns the variable that says whether the programs of a set with failover may create a database.
func (rd Renderer) failoverVars() []template.Var {
	if rd.Part.Template.Replication() == nil {
		return nil
	}
	return []template.Var{{Name: "SUP_INITIALIZE", Value: strconv.FormatBool(rd.Part.Duty.Initialize)}}
}

// identifyVolumes returns the data directories as supd sees them, for the keeper to compare with the host's.
func identifyVolumes(dirs map[string]volumes.Dir) ([]keeper.Volume, error) {
	var out []keeper.Volume
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		v, err := keeper.VolumeAt(dirs[name].Data)
		if err != nil {
			return nil, failure.Newf(spec.ReasonVolumeMissing, "cannot find the directory of volume %s: %v", name, err)
		}
		out = append(out, v)
	}
	return out, nil
}

// RenderAgain renders a member that was prepared earlier, with the secret files that it was given then.
func (rd Renderer) RenderAgain(step reconcile.Step, dirs map[string]volumes.Dir, given SecretSources) (*Rendering, error) {
	rd.given = given
	rd.running = step.Do != reconcile.DoStart
	rd.prepared = true
	if !rd.running { // a new process gets the variables that the node has now
		delete(rd.given.Env, processTitle(step.Process))
	}
	return rd.Render(step.Epoch, dirs)
}
