package unit

import (
	"slices"
	"testing"
	"time"
)

func TestPrivilegedPostCommandsStayInTheUnit(t *testing.T) {
	const header = "# /lib/systemd/system/a.service\n[Service]\nExecStart=/a\n"
	const dropIn = "\n\n# /etc/systemd/system/a.service.d/zz-moved-to-supd.conf\n[Service]\nExecStartPost=\n"
	for lines, want := range map[string]struct {
		inUnit []string
		hook   []string
	}{
		"ExecStartPost=/plain":                           {nil, []string{"/plain"}},
		"ExecStartPost=+/root 'a b' %n ; /plain":         {[]string{"-+/root 'a b' %n"}, []string{"/plain"}},
		`ExecStartPost="!/a dir/root"`:                   {[]string{`"-!/a dir/root"`}, nil},
		"PermissionsStartOnly=yes\nExecStartPost=-/root": {[]string{"-/root"}, nil},
	} {
		if got := ServiceOf(header + lines + dropIn).PrivilegedPosts; !slices.Equal(got, want.inUnit) {
			t.Errorf("%q: got the commands %q in the unit, want %q", lines, got, want.inUnit)
		}

		converted := Convert(File{Text: header + lines}, nil, Options{Volumes: []string{NoVolume}, Host: Host{Root: t.TempDir()}})
		if converted.Set == nil {
			t.Fatalf("%q: got the refusal %v", lines, converted.Findings)
		}
		if got := converted.Set.Spec.Processes[0].Hooks["postStart"].Command; !slices.Equal(got, want.hook) {
			t.Errorf("%q: got the hook %q, want %q", lines, got, want.hook)
		}
	}
}

func TestAUnitThatForbidsTheKillIsNotKilledAtItsStopTimeout(t *testing.T) {
	for lines, want := range map[string]struct{ stop, hook time.Duration }{
		"TimeoutStopSec=900\nSendSIGKILL=no":  {stop: 24 * time.Hour},
		"ExecStop=/save\nSendSIGKILL=false":   {stop: 24 * time.Hour, hook: 90 * time.Second},
		"TimeoutStopSec=2d\nSendSIGKILL=no":   {stop: 48 * time.Hour},
		"TimeoutStopSec=900\nSendSIGKILL=yes": {stop: 15 * time.Minute},
	} {
		unit := File{Path: "/a.service", Text: "[Service]\nExecStart=/a\n" + lines}
		converted := Convert(unit, nil, Options{Volumes: []string{NoVolume}, Host: Host{Root: t.TempDir()}})
		if converted.Set == nil {
			t.Fatalf("%q: got the refusal %v", lines, converted.Findings)
		}

		process := converted.Set.Spec.Processes[0]
		if got := time.Duration(*process.Stop.Timeout); got != want.stop {
			t.Errorf("%q: got the stop timeout %s, want %s", lines, got, want.stop)
		}
		if hook, found := process.Hooks["preStop"]; found && time.Duration(*hook.Timeout) != want.hook {
			t.Errorf("%q: got the hook's timeout %s, want %s", lines, hook.Timeout, want.hook)
		}
	}
}
