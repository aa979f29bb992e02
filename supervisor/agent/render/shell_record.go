package render

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"supd/raftstore/state"
	"supd/supervisor/core/shell"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// A container keeps the shell that it last ran with. The member's run directory records the choice, and the agent
// reports it, so that the set's record can serve members that have no run directory yet.

func (rd Renderer) shellRecord() string { return filepath.Join(rd.Dir(), "shells.json") }

// shellHistory is what is known about the shells of a member's last start.
type shellHistory struct {
	state.Shells
	// others is the shell of the containers that the record lacks, or "" if their scripts decide.
	others shell.Shell
}

// decideShells returns the shell of each container. It calls needs only if the scripts have to be inspected.
func (rd Renderer) decideShells(needs func() shell.Needs) (state.Shells, error) {
	images := emulatedImages(rd.Part.Template)
	definition, err := scriptsDigest(rd.Part.Template)
	if err != nil {
		return state.Shells{}, err
	}
	last, err := rd.lastShells(definition)
	if err != nil {
		return state.Shells{}, err
	}

	for name, was := range last.ByContainer {
		if _, exists := images[name]; !exists && shell.Shell(was) != shell.Dash { // it may only have been renamed
			last.others = shell.Bash
		}
	}

	named := shell.Shell(spec.NamedShell(rd.Part.Set.Meta.Annotations))
	chosen := state.Shells{Definition: definition, ByContainer: map[string]string{}}
	for name, image := range images {
		choice := cmp.Or(shell.Shell(last.ByContainer[name]), last.others)
		switch {
		case named == shell.Dash && !rd.prepared:
			choice = shell.Dash
		case named == shell.Bash && !rd.prepared:
			choice = needs().Revise(shell.Bash)
		case choice == "":
			choice = needs().Choose(image)
		case last.Definition != definition && named != shell.Dash:
			choice = needs().Revise(choice)
		}
		chosen.ByContainer[name] = string(choice)
	}
	return chosen, nil
}

// lastShells consults the member's run directory, and then the set. Earlier versions wrote no record, but each left
// other files.
func (rd Renderer) lastShells(definition string) (shellHistory, error) {
	recorded, err := rd.readShellRecord()
	switch {
	case err != nil || recorded.Recorded():
		return shellHistory{Shells: recorded}, err
	case !IsMissing(rd.unreservedShellScript()): // 0.4.0 chose by the scripts
		return shellHistory{}, nil
	case !IsMissing(rd.shellScript()): // 0.3.0
		return shellHistory{others: shell.Bash}, nil
	case rd.prepared: // 0.2.0 and earlier never replaced the node's shell
		return shellHistory{Shells: state.Shells{Definition: definition}, others: shell.Dash}, nil
	case rd.Part.ShellIsUnknown:
		return shellHistory{others: shell.Bash}, nil
	default:
		return shellHistory{Shells: rd.Part.Set.Shells}, nil
	}
}

// readShellRecord returns the record of the run directory, which is zero if there is none.
func (rd Renderer) readShellRecord() (recorded state.Shells, _ error) {
	text, err := os.ReadFile(rd.shellRecord())
	if errors.Is(err, fs.ErrNotExist) {
		return recorded, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &recorded)
	}
	if err != nil {
		return recorded, fmt.Errorf("cannot read the member's shells from %s: %w. Delete the file to have them chosen again", rd.shellRecord(), err)
	}
	return recorded, nil
}

// writeShellRecord must precede writeContainerFiles, whose files would otherwise look like those of 0.4.0.
func (rd Renderer) writeShellRecord(chosen state.Shells) error {
	if !chosen.Recorded() {
		return nil
	}
	if recorded, err := rd.readShellRecord(); err != nil || reflect.DeepEqual(recorded, chosen) {
		return err
	}

	text, err := json.Marshal(chosen)
	if err == nil {
		err = durable.WriteFile(rd.shellRecord(), text, 0o600)
	}
	if err != nil {
		return WriteFailure(rd.shellRecord(), err)
	}
	return nil
}

// emulatedImages returns the image of each process and init step that emulates one, by the name in state.Shells.
func emulatedImages(t *spec.Template) map[string]string {
	images := map[string]string{}
	for _, proc := range t.Processes {
		if proc.Runtime() == spec.EmulatedImage {
			images[proc.Name] = proc.Image
		}
	}
	for _, step := range t.Init {
		if step.Runtime() == spec.EmulatedImage {
			images[initContainer(step.Name)] = step.Image
		}
	}
	return images
}

func initContainer(step string) string { return "init/" + step }

// scriptsDigest changes whenever a script in the definition may have. Unlike a revision's hash, it covers probes and hooks.
func scriptsDigest(t *spec.Template) (string, error) {
	text, err := json.Marshal(spec.Template{Init: t.Init, Processes: t.Processes})
	if err != nil {
		return "", fmt.Errorf("cannot encode the member's definition: %w", err)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8]), nil
}
