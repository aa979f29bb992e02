package server_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

func TestCommandsThatStopAMemberWarnOfARemovedVoter(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{spec.HookOnLeave, spec.HookAfterLeave} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			n := servertest.New("node-1")
			n.Form(3)
			c, _ := serve(t, n)
			ctx, none := t.Context(), client.WriteOptions{}

			set := servertest.Web(3)
			set.Spec.Processes[0].Hooks = spec.Hooks{hook: {Command: []string{"/bin/true"}}}
			if _, _, err := c.PutStatefulSet(ctx, set, none); err != nil {
				t.Fatal(err)
			}
			n.Settle()
			n.Do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2, AcceptUnhealthy: []string{"web-2"}})
			n.Settle()

			check := func(command string, w client.Written, err error) {
				t.Helper()
				if err != nil {
					t.Fatalf("%s: %v", command, err)
				}
				expectWarning(t, command, w, "web-2 may still be listed", "supctl confirm-members web")
			}
			w, err := c.Stop(ctx, client.Members, "default", "web-1", none)
			check("stop", w, err)
			w, err = c.Delete(ctx, client.Members, "default", "web-0", none)
			check("delete member", w, err)
			_, w, err = c.ResumeRollout(ctx, "default", "web", none)
			check("rollout resume", w, err)
		})
	}
}
