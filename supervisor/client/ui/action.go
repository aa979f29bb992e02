package ui

import (
	"context"

	"supd/supervisor/client"
	"supd/supervisor/sys/xslices"
)

// action is a change that the page can request.
type action struct {
	label    string
	resource client.Resource
	title    string // %s is the object
	text     string
	command  string // the words between supctl and the object
	verb     string // the verb that the API uses to preview it, or "" if there is no preview
	// conditional is set if the API accepts If-Match for it.
	conditional bool
	// destructive is set if the user must type the object's name to confirm.
	destructive bool
	write       writer
}

// actionRequest is one invocation of an action.
type actionRequest struct {
	ref
	client.Action
	options client.WriteOptions
}

type writer func(context.Context, *client.Client, actionRequest) (client.Written, error)

// actions holds every write that supctl ui can perform, keyed by its name in URLs. Anything else is offered only as a
// command to copy.
var actions = map[string]action{
	"restart": {
		label: "Restart", resource: client.StatefulSets, title: "Restart all members of %s?", command: "restart ", verb: client.ActionRestart,
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return c.RestartSet(ctx, o.namespace, o.name, client.RestartRequest{}, o.options)
		},
	},
	"scale": {
		label: "Scale", resource: client.StatefulSets, title: "Scale %s to how many members?", command: "scale ", verb: client.ActionScale, conditional: true,
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return written(c.Scale(ctx, o.namespace, o.name, client.ScaleRequest{Replicas: &o.Replicas}, o.options))
		},
	},
	"undo": {
		label: "Undo rollout", resource: client.StatefulSets, title: "Undo the rollout of %s?", command: "rollout undo ",
		verb: client.ActionUndo, conditional: true, write: undoRollout,
	},
	"go-back": {
		label: "Roll back", resource: client.StatefulSets, title: "Roll back %s to an earlier revision?", command: "rollout undo ",
		verb: client.ActionUndo, conditional: true, write: undoRollout,
	},
	"pause": {
		label: "Pause", resource: client.StatefulSets, title: "Pause the rollout of %s?",
		command: "rollout pause ", verb: client.ActionPause, conditional: true,
		text: "No more members are updated until you resume the rollout. Repairs and scaling continue.",
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return written(c.PauseRollout(ctx, o.namespace, o.name, o.options))
		},
	},
	"resume": {
		label: "Resume", resource: client.StatefulSets, title: "Resume the rollout of %s?",
		command: "rollout resume ", verb: client.ActionResume, conditional: true,
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return written(c.ResumeRollout(ctx, o.namespace, o.name, o.options))
		},
	},
	"restart-member": {
		label: "Restart", resource: client.Members, title: "Restart %s?", command: "restart member/", verb: client.ActionRestart,
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return c.RestartMember(ctx, o.namespace, o.name, o.options)
		},
	},
	"cordon": {
		label: "Cordon", resource: client.Nodes, title: "Stop placing new members on %s?", command: "node cordon ", verb: client.ActionCordon,
		write: onNode((*client.Client).Cordon),
	},
	"drain": {
		label: "Drain", resource: client.Nodes, title: "Stop all members on %s?", command: "node drain ", verb: client.ActionDrain,
		write: onNode((*client.Client).Drain),
	},
	"uncordon": {
		label: "Uncordon", resource: client.Nodes, title: "Let members run on %s again?", command: "node uncordon ", verb: client.ActionUncordon,
		write: onNode((*client.Client).Uncordon),
	},
	"release": {
		label: "Release", resource: client.Volumes, title: "Release %s?", command: "volume release ", conditional: true, destructive: true,
		text: "A retained volume is the only copy of its data. " +
			"The volume is moved to the trash on its node and is permanently deleted when the retention period ends (one day by default). " +
			"You can restore it until then.",
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return written(c.ReleaseVolume(ctx, o.namespace, o.name, client.ReleaseRequest{}, o.options))
		},
	},
	"undo-release": {
		label: "Restore", resource: client.Volumes, title: "Restore %s?", command: "volume undo-release ",
		text: "The volume is restored from the trash and kept until you release it again.",
		write: func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
			return written(c.UndoRelease(ctx, o.namespace, o.name, o.options))
		},
	},
}

func undoRollout(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
	return written(c.UndoRollout(ctx, o.namespace, o.name, client.UndoRequest{ToRevision: o.ToRevision}, o.options))
}

func onNode(write func(*client.Client, context.Context, string, client.WriteOptions) (client.Written, error)) writer {
	return func(ctx context.Context, c *client.Client, o actionRequest) (client.Written, error) {
		return write(c, ctx, o.name, o.options)
	}
}

func written(_ any, w client.Written, err error) (client.Written, error) { return w, err }

// button opens the confirmation dialog for an action.
type button struct{ Label, Href string }

// buttons returns the buttons for the page at href. There are none while the cluster cannot accept changes.
func (c *snapshot) buttons(href string, names ...string) []button {
	if c.err != nil || c.Stale() {
		return nil
	}
	return xslices.Map(names, func(name string) button { return button{actions[name].label, href + "&ask=" + name} })
}
