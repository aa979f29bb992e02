package main

import "testing"

func TestCommandsListAndConfirmRisks(t *testing.T) {
	t.Parallel()
	o := newOperator(t, webWith(1, "data"))
	data := o.served()
	renamed := webWith(1, "store")
	renamed.Spec.Processes[0].Readiness = nil // the probe refers to the volume
	apply := o.applying(renamed)

	const risk = "risk: the definition has no volume data, so the members would start without the data in data-web-0. " +
		"To keep using that data, keep the volume under the name data. To proceed anyway, add --confirm web"
	o.wantText(o.run(apply+" --dry-run"), risk)
	o.wantText(o.run("plan"+apply[len("apply"):]), risk)
	o.wantText(o.refused(apply), "add --confirm web")
	o.wantServed(data)

	o.wantText(o.run(apply+" --confirm web"), "confirmed risk: the definition has no volume data")
	o.wantText(o.refused("rollout undo web"), "without the data in store-web-0")
	o.wantText(o.run("rollout undo web --confirm web"), "confirmed risk: the definition has no volume store")
}
