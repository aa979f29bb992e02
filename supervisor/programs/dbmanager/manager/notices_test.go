package manager

import "testing"

func TestNoticesOfSeveralCommandsShareOneFile(t *testing.T) {
	call := &Call{RunDir: t.TempDir()}
	steps := []struct {
		change func(Notices)
		want   string
	}{
		{func(n Notices) { n.Set("memory", true) }, "memory"},
		{func(n Notices) { n["changed"] = "two\nlines" }, "changed two lines\nmemory"},
		{func(n Notices) { n.Set("memory", false) }, "changed two lines"},
		{func(n Notices) { n.Set("changed", !n.Has("changed")) }, ""},
	}

	for i, step := range steps {
		if err := call.UpdateNotices(t.Context(), step.change); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadText(call.Path(noticesFile)); err != nil || got != step.want {
			t.Errorf("step %d: got %q and the error %v, want %q", i, got, err, step.want)
		}
	}
}
