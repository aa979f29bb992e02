package server

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"supd/supervisor/server/openapi"
)

const openAPIPath = "/v1/openapi.json"

// parameterHelp describes the query parameters and request headers.
var parameterHelp = map[string]string{
	"If-Match":        "Make the change only if the object still has this resourceVersion.",
	"If-None-Match":   "With the value *, create the object only if it does not exist.",
	"acceptUnhealthy": "Unhealthy members that do not block the request, as names separated by commas.",
	"action":          "The action to preview. This parameter is required.",
	"confirm":         "The names that confirm the risks of the request, separated by commas. A dry run lists the risks.",
	"image":           "The name of a loaded image, as NAME:TAG.",
	"offline":         "Do not contact a registry. A placeholder stands in for each new image.",
	"after":           "With watch, send only the changes after this Raft log index.",
	"consistent":      "Read from the leader, so that the response reflects all earlier writes.",
	"dryRun":          "Return the result without making the change.",
	"failover":        "Include status.failover in each set.",
	"follow":          "Keep the response open and stream new lines.",
	"for":             "Return only the events of this object, such as member/web-0.",
	"labelSelector":   "Return only objects with matching labels, such as app=db.",
	"minIndex":        "With watch, start at this Raft log index or later.",
	"port":            "The name of the port to scrape. Default: metrics.",
	"previous":        "Return the log of the previous start.",
	"process":         "The process whose log is returned. Default: the main process.",
	"redacted":        "Replace the values of the member's secrets, and refuse the request if that is not possible.",
	"reason":          "The reason for the change, which is recorded in its event.",
	"replicas":        "The replica count for the action scale.",
	"set":             "Return only the events of this set, its members and its volumes.",
	"since":           "Return only lines that are newer than this duration, such as 10m.",
	"sinceTime":       "Return only entries from this time on, in RFC 3339 format.",
	"tail":            "Return only this many lines from the end of the log.",
	"timestamps":      "Prefix each line with the time at which it was written.",
	"toRevision":      "The revision for the action undo. Default: the previous revision.",
	"untilTime":       "Return only events up to this time, in RFC 3339 format.",
	"usage":           "Query the nodes for the disk usage of each volume.",
	"watch":           "Stream changes as application/x-ndjson. Each line is an event of type ADDED, MODIFIED, DELETED, RESET or BOOKMARK.",
}

var integerParameters = []string{"after", "minIndex", "replicas", "tail", "toRevision"}

func describeParameter(name string) openapi.Parameter {
	p := openapi.Parameter{Name: name, In: "query", Type: "string", Text: parameterHelp[name]}
	switch {
	case strings.HasPrefix(name, "If-"):
		p.In = "header"
	case slices.Contains(booleanParameters, name):
		p.Type = "boolean"
	case slices.Contains(integerParameters, name):
		p.Type = "integer"
	}
	return p
}

// operation describes a route that has the given shape.
func (rt Route) operation(sh shape) openapi.Operation {
	op := openapi.Operation{
		Method: rt.Method, Path: rt.Pattern, Does: rt.Does, Role: rt.Role(),
		Request: cmp.Or(sh.in, sh.optionalIn), RequestOptional: sh.in == nil,
		Responses: sh.out, Failures: sh.failures, Media: sh.media, Upgrade: sh.upgrade,
	}
	if rt.Method != http.MethodGet && sh.out == nil {
		op.Responses = returns[writeResult]()
	}

	names := strings.Fields(sh.parameters)
	switch {
	case rt.Access == Open:
	case rt.Method == http.MethodGet:
		names = append(names, "consistent")
	case rt.Leader:
		names = append(names, "dryRun", "reason")
	}
	for _, name := range names {
		op.Parameters = append(op.Parameters, describeParameter(name))
	}
	return op
}

// openAPI returns the description of all routes, except those between nodes.
func (s *Server) openAPI(w http.ResponseWriter, _ *http.Request) error {
	shapes := routeShapes()
	var operations []openapi.Operation
	for _, rt := range Routes() {
		if rt.Does != "" {
			operations = append(operations, rt.operation(shapes[rt.Method+" "+rt.Pattern]))
		}
	}
	return writeJSON(w, http.StatusOK, openapi.Describe(s.opts.Version, operations))
}
