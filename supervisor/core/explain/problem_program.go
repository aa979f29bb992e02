package explain

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/sys/phrase"
)

// Reasons for what nodes observe about built-in Programs.
const (
	reasonScriptsOutdated = "ScriptsOutdated"
	reasonDataKept        = "DataKept"
	reasonDataUnchecked   = "DataUnchecked"
	reasonFilesNotKept    = "FilesNotInVolume"
	reasonFellBack        = "ConfigurationFallback"
	reasonProgramWarning  = "ProgramWarning"
	reasonCollation       = "CollationChanged"
)

// addProgramReports lists the members that run outdated scripts, or have data outside their volumes.
func (t *setTracer) addProgramReports() {
	for _, m := range t.View.SetMembers(t.ref.Namespace, t.ref.Name) {
		if m.Seen.Epoch != m.Epoch {
			continue
		}
		if m.Seen.Program.AtRisk != "" {
			t.addProgramMember(m, reasonDataAtRisk, func(p *problem) { t.describeDataAtRisk(p, m) })
		}

		if kept := m.Seen.Program.Kept; kept != "" {
			t.addProgramMember(m, reasonDataKept, func(p *problem) {
				p.verb = verb{"has left data outside its volumes", "have left data outside their volumes"}
				p.Message = "the data of an earlier start of " + m.Name() + " is in " + kept + " on node " + m.Node
				p.Next = "the server does not use this data, and moves and snapshots do not include it. " +
					"supd keeps it until you move it into a volume or delete it. Commands that you run with supctl exec see it at the same path"
				p.offer(t.command("explain " + m.Name()))
			})
		}

		t.addLayerReports(m)
		t.addNotices(m)
		if m.Desired == state.DesiredRun {
			t.addProgramWarnings(m)
		}
	}
}

// addLayerReports lists the data that a member has written into the root file system of an image.
func (t *setTracer) addLayerReports(m *state.Member) {
	if dir := m.Seen.Program.InLayer; dir != "" {
		t.addProgramMember(m, reasonDataAtRisk, func(p *problem) {
			p.Severity, p.verb = api.SeverityError, verb{"stores data outside its volumes", "store data outside their volumes"}
			p.Message = m.Name() + " has written data to " + dir + ", which is not in a volume. " +
				"The member will not see that data after its next start, and moves and snapshots do not include it"
			p.Next = "export or copy the data, mount a volume at that path, then import the data again. " +
				"If the data is disposable, mount a scratch directory there"
			p.offer(t.command("describe member " + m.Name()))
		})
	}

	if kept := m.Seen.Program.KeptLayer; kept != "" {
		t.addProgramMember(m, reasonDataKept, func(p *problem) {
			p.verb = verb{"has left data outside its volumes", "have left data outside their volumes"}
			p.Message = "the files that an earlier start of " + m.Name() + " wrote outside its volumes are in " + kept + " on node " + m.Node
			p.Next = "the member does not use these files, and moves and snapshots do not include them. " +
				"supd keeps the directory until you delete it on that node"
			p.offer(t.command("explain " + m.Name()))
		})
	}
}

func (t *setTracer) describeDataAtRisk(p *problem, m *state.Member) {
	report := m.Seen.Program
	p.Severity, p.verb = api.SeverityError, verb{"stores data outside its volumes", "store data outside their volumes"}
	p.Message = "the server of " + m.Name() + " stores data in " + report.AtRisk + ", which does not survive a restart. Moves and snapshots do not include it"
	if report.RescueIn == "" {
		p.Next = "export the data before the member stops, make the server use a path in the volume, then import the data again"
		p.offer(t.command("describe member " + m.Name()))
		return
	}

	steps := []string{
		t.command("stop " + m.Name() + " --wait"),
		t.command("exec "+m.Name()+" -c "+report.RescueIn) + " -- " + builtin.DataCommand + " rescue",
		t.command("start " + m.Name()),
	}
	p.Next = "move the data into the volume, either with the server's own commands or while the member is stopped"
	p.Remedies = append(p.Remedies, api.Remedy{
		Command: strings.Join(steps, " && "), Effect: "moves the data into the volume", Risk: "the member is unavailable while the data is copied",
	})
}

func (t *setTracer) addProgramWarnings(m *state.Member) {
	report := m.Seen.Program
	if m.SortsDifferently() {
		t.addProgramMember(m, reasonCollation, func(p *problem) {
			p.verb = verb{"may sort text differently than its indexes", "may sort text differently than their indexes"}
			p.Message = report.Warning + ". Indexes on text can return wrong results, and can accept duplicates"
			p.Next = "give all members the same libraries. Then run REINDEX DATABASE NAME and ALTER DATABASE NAME REFRESH COLLATION VERSION " +
				"in each of those databases on the primary"
			p.offer(t.command("describe member " + m.Name()))
		})
	} else if report.FellBack() {
		t.addProgramMember(m, reasonFellBack, func(p *problem) {
			p.Severity = api.SeverityError
			p.verb = verb{"could not start with the database's configuration", "could not start with the database's configuration"}
			p.Message = report.Warning
			p.Next = "the server runs with earlier values, or without those that it refuses. Correct the definition, or undo the change"
			p.offer(t.command("rollout undo " + t.ref.Name))
		})
	} else if phrase.IsAboutLostFiles(report.Warning) {
		t.addProgramMember(m, reasonFilesNotKept, func(p *problem) {
			p.verb = verb{"uses files that do not survive a restart", "use files that do not survive a restart"}
			p.Message = report.Warning
			p.Next = "the server keeps running, and each start checks these files again"
			p.offer(t.command("logs " + m.Name()))
		})
	} else if report.Warning != "" {
		t.addProgramMember(m, reasonProgramWarning, func(p *problem) {
			p.verb = verb{"has started with a warning", "have started with a warning"}
			p.Message = report.Warning
			p.Next = "the warning stays until the server's next start"
			p.offer(t.command("describe member " + m.Name()))
		})
	}

	if report.Unchecked {
		t.addProgramMember(m, reasonDataUnchecked, func(p *problem) {
			p.verb = verb{"may store data outside its volumes", "may store data outside their volumes"}
			p.Message = "node " + m.Node + " cannot check where the server keeps its data"
			p.Next = "supd keeps trying. Its log on that node has the error"
			p.offer(t.command("exec "+m.Name()) + " -- " + builtin.DataCommand + " check")
		})
	}

	if report.OldScripts {
		t.addProgramMember(m, reasonScriptsOutdated, func(p *problem) {
			p.verb = verb{"runs the scripts of an earlier version of supd", "run the scripts of an earlier version of supd"}
			p.Message = "this version has fixes for the built-in Program, and never replaces the scripts of a running member"
			p.Next = "each member gets the current scripts at its next start. Resolve any data at risk first, then restart the set"
			p.offer(t.command("restart " + t.ref.Name))
		})
	}
}

// addProgramMember adds m to the set's entry for a reason. describe fills in a new entry, which is a warning by default.
func (t *setTracer) addProgramMember(m *state.Member, reason string, describe func(*problem)) {
	p := t.entry(t.ref, reason, func(p *problem) {
		p.Severity = api.SeverityWarning
		describe(p)
	})
	if !slices.Contains(p.subjects, m.Name()) {
		p.subjects = append(p.subjects, m.Name())
		p.Members = append(p.Members, memberRef(m.Namespace, m.Name()))
	}
}
