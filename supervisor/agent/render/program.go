package render

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/probe"
	"supd/supervisor/core/programs"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Program holds what the agent needs to watch a process that runs a built-in Program.
type Program struct {
	Process string
	// Replaced has the hashes of the scripts that replace those of the revision, by path in spec.ProgramScratch.
	Replaced map[string]string
	// check runs programs.DataCommand. It is nil if the server cannot choose locations while it runs.
	check *runner
}

// KeptDir holds the scratch directories of the member's earlier starts. The member sees it at the same path.
func (rd Renderer) KeptDir() string { return filepath.Join(rd.Dir(), "kept") }

// addProgram adds the process's built-in Program to r, if there is anything to watch. files are the process's files.
func (rd Renderer) addProgram(r *Rendering, proc spec.Process, files []File, start keeper.Start) {
	program := Program{Process: proc.Name, Replaced: map[string]string{}}
	scripts := programs.ScriptsPath(proc.Exec)
	for _, f := range files {
		if f.StartOnly && filepath.Dir(f.Rel) == scripts {
			program.Replaced[f.Rel] = f.Sum()
		}
	}

	guarded, command := programs.Guard(proc)
	guarded = guarded && len(rd.Part.Volumes) > 0
	if guarded && command != "" {
		r.Files = append(r.Files, File{
			Name: programs.DataCommand, Process: proc.Name, Content: []byte(command), Mode: 0o755, UID: -1, GID: -1,
			Base: rd.Scratch(spec.ProgramScratch), Rel: filepath.Join(scripts, programs.DataCommand),
		})
		run := keeper.Run{Member: start.Member, Process: start.Process, Exec: start.Exec, MaxOutput: probe.MaxBody, Fence: start.Fence}
		run.Env = nil
		run.Mounts = slices.Clone(run.Mounts) // the choice of a shell edits the original
		program.check = &runner{run: run, env: keeper.PackEnv(start.Env)}
	}

	if guarded || len(program.Replaced) > 0 {
		r.Programs = append(r.Programs, program)
	}
}

// CheckData has the Program record where its running server keeps data.
func (p Program) CheckData(ctx context.Context, k Keeper, timeout time.Duration) error {
	if p.check == nil {
		return nil
	}
	return p.check.runDataCommand(ctx, k, timeout, "check")
}

// HasOwnSharedMemory reports whether the server can choose a location in a /dev/shm that disappears when the member stops.
func (p Program) HasOwnSharedMemory() bool {
	return p.check != nil && (p.check.run.PrivateIPC || p.check.run.Isolated)
}

// KeepSharedMemory waits until the server has exited, and then copies its protected data from /dev/shm to disk. It first
// writes token to programs.KeepingFile. It requires HasOwnSharedMemory.
func (p Program) KeepSharedMemory(ctx context.Context, k Keeper, token string, timeout time.Duration) error {
	keep := *p.check
	keep.run.Cgroup = "keep." + p.Process // the cgroup of the process is emptied when the process exits
	return keep.runDataCommand(ctx, k, timeout, "keep", token)
}

func (r runner) runDataCommand(ctx context.Context, k Keeper, timeout time.Duration, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	r.keeper = k
	exit, err := r.RunProbe(ctx, append([]string{spec.ScriptDir + "/" + programs.DataCommand}, args...), timeout)
	switch {
	case err != nil:
		return err
	case exit.TimedOut:
		return fmt.Errorf("%s timed out after %s", programs.DataCommand, timeout)
	case exit.Code != 0:
		return fmt.Errorf("%s exited with status %d: %s", programs.DataCommand, exit.Code, failure.OneLine(string(exit.Output)))
	}
	return nil
}
