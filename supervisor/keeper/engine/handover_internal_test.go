package engine

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

var update = flag.Bool("update-handover", false, "rewrite testdata/handover-1.json")

// handedFields maps each field to the fields that carry it over an upgrade, or to "-" and the reason why none does.
var handedFields = map[reflect.Type]map[string]string{
	reflect.TypeFor[process](): {
		"keeper": "- the new keeper", "member": "- its member", "key": "Start",
		"start": "Start", "want": "Want", "recordErr": "RecordErr", "status": "Status", "why": "Why", "trouble": "Trouble",
		"logNote": "- found again at the first look at the log",
		"main":    "Pidfd Own", "streak": "Streak Pause", "remakeCgroup": "RemakeCgroup", "restartAfterStop": "RestartAfterStop", "killAt": "KillIn", "killMax": "KillMaxIn", "slept": "- counted again", "adoptedCgroup": "AdoptedCgroup",
		"last": "PID Ticks", "lastOwn": "LastOwn", "grace": "Grace", "notify": "Notify", "output": "Output",
		"savedOutput": "Output", "handedPipe": "Output", "endHook": "- an upgrade is refused while one runs",
		"seq": "- rearm waits again", "timers": "StartIn KillIn", "unwatch": "- rearm watches again", "poll": "- begins again",
		"knownStrays": "- found again by their environment", "secrets": "Secrets", "layer": "- counted again",
		"signalled": "Signalled", "unitAllowsRestart": "UnitAllowsRestart", "rerunsInit": "- an upgrade is refused while a step runs",
	},
	reflect.TypeFor[mainProc](): {"stat": "PID Ticks", "pidfd": "Pidfd", "own": "Own", "mountNS": "- looked at again"},
	reflect.TypeFor[backoff]():  {"streak": "Streak", "pause": "Pause"},
	reflect.TypeFor[notifySocket](): {
		"fd": "FD", "name": "Name", "cancel": "- watched again", "warned": "Warned",
		"pinged": "PingedAgo", "watchdog": "Watching", "extend": "Extend", "extendTimer": "Extend",
	},
	reflect.TypeFor[output](): {
		"process": "-", "path": "- computed", "mu": "-", "closed": "-", "limit": "- computed",
		"file": "- opened again", "idle": "- begins again", "fileID": "LogDev LogIno", "regular": "- looked up", "block": "- looked up", "size": "- looked up", "seen": "- looked up",
		"head": "- looked up", "noHoles": "- retried", "gone": "- found again", "trimmed": "- repeated", "index": "- read again",
		"timer": "- checked immediately", "pause": "- begins again", "checked": "- begins again", "watched": "- watched again",
		"pipe": "Pipe", "pipeID": "PipeDev PipeIno", "unwatchPipe": "- watched again", "drainTimer": "- checked immediately",
		"dropped": "Dropped", "dropping": "Dropping", "tried": "- begins again", "problem": "- found again", "published": "- found again",
	},
	reflect.TypeFor[member](): {
		"name": "Name", "mu": "-", "givenUp": "- read from disk", "givenUpErr": "- read from disk", "procs": "Processes", "runs": "Runs", "net": "- found by a process",
		"isolatedRuns": "- counted again", "keepPID1Until": "- the next step gets a new pid 1",
	},
	reflect.TypeFor[fence](): {
		"lapseAtJoin": "Since", "stopBegun": "- Status.Fenced", "stopSaved": "- Status.Fenced", "killIssued": "- repeated",
		"Target": "- computed", "signal": "- taken from the process", "own": "- taken from the process",
	},
	reflect.TypeFor[leaseTerm](): {"deadline": "Deadline", "length": "Length", "lastLapse": "Since", "lapsed": "Lapsed", "lastExpiredLapse": "Dead"},
	reflect.TypeFor[lease](): {
		"path": "- computed", "boot": "- taken from the kernel", "clock": "-", "log": "-", "timer": "- recreated",
		"keeperStart": "- each fence carries its own lapseAtJoin", "writing": "-", "mu": "-", "guard": "- another is started", "runCount": "-", "term": "- handedLease", "fences": "- handedFence", "runs": "- handedFence",
	},
	reflect.TypeFor[runFence](): {"Target": "- computed", "name": "- for another guard", "lapseAtJoin": "Since", "partOfStart": "Start", "stopped": "- repeated", "cancel": "- recreated"},
	reflect.TypeFor[activeRun](): {
		"keeper": "-", "key": "Member Process", "dir": "Dir", "lock": "Lock", "number": "Number", "limit": "Left Renewal", "isolated": "- assumed", "fence": "Fence",
		"child": "PID Pidfd", "exited": "Ended", "output": "Output", "maxOutput": "Most", "have": "Got Truncated", "got": "- read again", "log": "Log", "grace": "Grace",
	},
	reflect.TypeFor[Keeper](): {
		"opts": "Dir Binary", "log": "-", "files": "Dir", "boot": "Boot", "cgroups": "Cgroup", "noCgroups": "- found again", "launch": "NoCloneInto",
		"watch": "- recreated", "logs": "- recreated", "mountWatch": "- recreated", "table": "Table", "ready": "-",
		"code": "- read again from /proc", "logGuard": "- another is started", "pid1s": "- found in /proc", "escapes": "- read from its file", "foundLocks": "- read again", "journal": "- emptied before",
		"sessions": "- an upgrade is refused while one is open",
		"lease":    "Lease", "fencers": "-", "network": "-", "forwarder": "- services.json holds its state", "networksKnown": "-", "quiescer": "Conns", "inherited": "-", "dirLock": "Socket DirLock", "failed": "-", "hup": "- SIGHUP is ignored meanwhile",
		"upgrading": "-", "busy": "- a hint only: memory is freed after the next start", "mu": "-", "members": "Members", "awaitingLeftovers": "- rearm waits again", "aux": "Aux", "upgrades": "Upgrades",
	},
}

// Every field of the keeper's memory needs an entry in handedFields that says how it survives an upgrade.
func TestEveryFieldIsHandedOver(t *testing.T) {
	t.Parallel()
	handed := map[reflect.Type]reflect.Type{
		reflect.TypeFor[process](): reflect.TypeFor[handedProcess](), reflect.TypeFor[mainProc](): reflect.TypeFor[handedProcess](),
		reflect.TypeFor[backoff](): reflect.TypeFor[handedProcess](), reflect.TypeFor[notifySocket](): reflect.TypeFor[handedNotify](),
		reflect.TypeFor[member](): reflect.TypeFor[handedMember](), reflect.TypeFor[fence](): reflect.TypeFor[handedFence](),
		reflect.TypeFor[leaseTerm](): reflect.TypeFor[handedLease](), reflect.TypeFor[lease](): reflect.TypeFor[handover](),
		reflect.TypeFor[runFence](): reflect.TypeFor[handedFence](), reflect.TypeFor[activeRun](): reflect.TypeFor[handedRun](),
		reflect.TypeFor[Keeper](): reflect.TypeFor[handover](), reflect.TypeFor[output](): reflect.TypeFor[handedOutput](),
	}
	for typ, fields := range handedFields {
		var names []string
		for f := range typ.Fields() {
			names = append(names, f.Name)
			how, ok := fields[f.Name]
			if !ok {
				t.Errorf("%s.%s needs an entry in handedFields that explains how the next keeper gets it", typ, f.Name)
			}
			if strings.HasPrefix(how, "-") {
				continue
			}
			for to := range strings.FieldsSeq(how) {
				if _, ok := handed[typ].FieldByName(to); !ok {
					t.Errorf("%s.%s is handed over as %s.%s, which does not exist", typ, f.Name, handed[typ], to)
				}
			}
		}
		for name := range fields {
			if !slices.Contains(names, name) {
				t.Errorf("handedFields lists a field that %s does not have: %s", typ, name)
			}
		}
	}
}

// goldenHandover has every field set, so the file shows all that a keeper of this version writes.
func goldenHandover() *handover {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	d := func(s time.Duration) *time.Duration { s *= time.Second; return &s }
	ws := unix.WaitStatus(7 << 8)
	fence := &handedFence{Since: 5 * time.Second, Start: true}
	start := keeper.Start{Member: "d/web-0", Process: "main", Epoch: 3, Exec: keeper.Exec{Argv: []string{"/bin/true"}, Umask: -1}, LogDir: "/l", Output: keeper.OutputPipe}
	start.Settings = keeper.Settings{StopSignal: "SIGINT", StopTimeout: 5 * time.Second, Fence: true}
	return &handover{
		Version: handoverVersion, From: "v1", Protocol: 2, Dir: "/d", Boot: "b", Cgroup: "/c", Binary: "/b/supd-keeper", Table: 9, Aux: 4,
		NoCloneInto: true, Upgrades: keeper.Upgrades{Done: 1, From: "v0", At: at, Refused: "no"}, DirLock: 5, Socket: 6,
		Lease: &handedLease{Deadline: 10 * time.Second, Length: 9 * time.Second, Since: 2, Dead: 1, Lapsed: true},
		Members: []handedMember{{Name: "d/web-0", Runs: map[string]uint64{"/d/lock": 2}, Processes: []handedProcess{{
			Start: start, Want: wantRun, RecordErr: "bad", Status: keeper.Status{Member: "d/web-0", Process: "main", Epoch: 3, State: keeper.Running, PID: 11, StartedAt: at},
			Why: "why", Trouble: "trouble", Streak: 2, Pause: time.Second, RemakeCgroup: true, UnitAllowsRestart: true, RestartAfterStop: true, KillIn: d(1), StartIn: d(2), KillMaxIn: d(3),
			Notify: &handedNotify{FD: 7, Name: "/n", Warned: true, Watching: true, PingedAgo: time.Second, Extend: time.Minute},
			Output: &handedOutput{outputNote: outputNote{LogDev: 1, LogIno: 2, PipeDev: 3, PipeIno: 4}, Pipe: 8, Dropped: 6, Dropping: "full"},
			PID:    11, Ticks: 12, LastOwn: true, Pidfd: 9, Own: true, Grace: 15, Signalled: []int{11}, Fence: fence, AdoptedCgroup: "/c/y",
			Secrets: execSecrets{File: "supd-secrets-x", Values: []keeper.Secret{{SecretEnv: keeper.SecretEnv{Name: "PW", File: "/s"}, Value: []byte("x")}}},
		}}}},
		Conns: []handedConn{{FD: 10, Unread: []byte("x"), Files: []int{11}, Upgrade: true, Run: &handedRun{
			Member: "d/web-0", Process: "main", Dir: "/c/x", Lock: "/d/lock", Number: 2, Left: time.Second, PID: 13, Pidfd: 12, Ended: &ws,
			Output: 13, Got: []byte("got"), Truncated: true, Most: 100, Fence: fence, Log: "/l/init-x", Grace: time.Second, Renewal: time.Minute,
		}}},
		Keep: []int{5, 6, 7, 8, 9, 10, 11, 12, 13},
	}
}

// This keeper and all later ones correctly read a handover of version 1.
func TestReadsFirstHandover(t *testing.T) {
	t.Parallel()
	want := goldenHandover()
	path := "testdata/handover-1.json"
	if *update {
		b, err := json.MarshalIndent(want, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, append(b, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := readHandover(f)
	if err != nil {
		t.Fatal(err)
	}
	text := func(h *handover) string {
		b, err := json.Marshal(h)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if text(got) != text(want) {
		t.Errorf("got\n%s\nwant\n%s", text(got), text(want))
	}
	for _, v := range []reflect.Value{
		reflect.ValueOf(*want), reflect.ValueOf(want.Members[0]), reflect.ValueOf(want.Members[0].Processes[0]), reflect.ValueOf(*want.Members[0].Processes[0].Notify),
		reflect.ValueOf(*want.Members[0].Processes[0].Output), reflect.ValueOf(want.Members[0].Processes[0].Output.outputNote),
		reflect.ValueOf(*want.Lease), reflect.ValueOf(want.Conns[0]), reflect.ValueOf(*want.Conns[0].Run), reflect.ValueOf(*want.Members[0].Processes[0].Fence),
	} {
		for i := range v.NumField() {
			if f := v.Type().Field(i); v.Field(i).IsZero() && f.IsExported() {
				t.Errorf("the golden state leaves %s.%s out", v.Type(), f.Name)
			}
		}
	}
}

// A keeper ignores unknown fields in a handover, and refuses a handover of a later version before it parses the rest.
func TestHandoverOfLaterKeepers(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("testdata/handover-1.json")
	if err != nil {
		t.Fatal(err)
	}
	more := bytes.Replace(b, []byte(`"from": "v1"`), []byte(`"from": "v1", "later": {"a": 1}`), 1)
	if h, err := readHandover(bytes.NewReader(more)); err != nil || h.From != "v1" {
		t.Errorf("with an unknown field: got %v, want the handover to be read", err)
	}
	newer := bytes.Replace(b, []byte(`"version": 1`), []byte(`"version": 2`), 1)
	if _, err := readHandover(bytes.NewReader(newer)); err == nil || !strings.Contains(err.Error(), "supports only up to version 1") {
		t.Errorf("with a later version: got %v, want an error about the version", err)
	}
}
