// Package openapi builds the OpenAPI 3.0 description of the API from its routes and the Go types of their bodies.
package openapi

import (
	"net/http"
	"reflect"
	"regexp"
	"strings"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Operation is one route.
type Operation struct {
	Method, Path string
	// Does describes the route in Markdown, starting with a verb in lower case.
	Does string
	// Role is the minimum role, or "" if the route requires no credentials.
	Role       spec.Role
	Parameters []Parameter
	// Request is the type of the request body, or nil if there is none.
	Request         reflect.Type
	RequestOptional bool
	// Responses are the possible types of a successful JSON response.
	Responses []reflect.Type
	// Failures are the possible types of an error response, besides the usual one.
	Failures []reflect.Type
	// Media is the media type of a response that is not JSON.
	Media string
	// Upgrade is the protocol that the connection switches to, or "".
	Upgrade string
}

// Parameter is an optional query parameter or request header.
type Parameter struct {
	Name string
	In   string // "query" or "header"
	Type string // "string", "integer" or "boolean"
	Text string
}

// Media types of responses.
const (
	Text   = "text/plain"
	Binary = "application/octet-stream"

	jsonMedia  = "application/json"
	watchMedia = "application/x-ndjson"
)

// errorResponse is the body of a failed request.
type errorResponse struct {
	Error spec.Error `json:"error"`
}

// responseHeaders describes the headers of successful responses.
var responseHeaders = map[string]string{
	api.HeaderIndex:   "The Raft log index at which the response was read, or that the write created.",
	api.HeaderResult:  "The result of a write: created, configured or unchanged.",
	api.HeaderRisk:    "A risk of a dry run or of a confirmed write, as JSON. The header can be repeated.",
	api.HeaderWarning: "A warning. The header can be repeated.",
}

// Describe returns the description, ready to be encoded as JSON. version is the daemon's version.
func Describe(version string, operations []Operation) map[string]any {
	s := &schemas{components: map[string]object{}, names: map[reflect.Type]string{}, input: true}
	for _, op := range operations {
		if op.Request != nil {
			s.of(op.Request)
		}
	}

	s.input = false
	paths := map[string]object{}
	for _, op := range operations {
		if paths[op.Path] == nil {
			paths[op.Path] = object{}
		}
		paths[op.Path][strings.ToLower(op.Method)] = op.describe(s)
	}

	headers := object{}
	for name, text := range responseHeaders {
		headers[name] = object{"description": text, "schema": ofType("string")}
	}

	return object{
		"openapi": "3.0.3",
		"info": object{
			"title": "supd", "version": version,
			"description": "The API of a supd node. Later versions may add fields, so clients must ignore fields that are not described here.",
		},
		"security": []object{{"token": []string{}}},
		"paths":    paths,
		"components": object{
			"schemas": s.components, "headers": headers,
			"securitySchemes": object{"token": object{
				"type": "http", "scheme": "bearer",
				"description": "An account's token. It is not needed with a client certificate or on the Unix socket.",
			}},
		},
	}
}

var (
	manualLink    = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)
	summaryEnd    = regexp.MustCompile(`, with body |\. `)
	pathParameter = regexp.MustCompile(`\{(\w+)\}`)
)

func (op Operation) describe(s *schemas) object {
	text := capitalize(manualLink.ReplaceAllString(op.Does, "$1"))
	out := object{
		"operationId": op.id(), "summary": summaryEnd.Split(text, 2)[0], "description": text + ".",
		"parameters": op.parameters(), "responses": op.responses(s),
	}
	if op.Role == "" {
		out["security"] = []object{}
	} else {
		out["description"] = text + ". The minimum role is " + string(op.Role) + "."
	}
	if op.Request != nil {
		out["requestBody"] = object{"required": !op.RequestOptional, "content": object{jsonMedia: object{"schema": s.of(op.Request)}}}
	}
	return out
}

// id names the operation after its method and path, such as getNamespacedMembersByNameLogs. Generated clients use it as
// a method name, so it must not change.
func (op Operation) id() string {
	id := strings.ToLower(op.Method)
	path, versioned := strings.CutPrefix(op.Path, "/v1")
	if !versioned {
		id += "Public"
	}
	path = strings.Replace(path, "/namespaces/{ns}", "/namespaced", 1)
	path = pathParameter.ReplaceAllString(path, "by-$1")
	for _, word := range strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune("/-.", r) }) {
		id += capitalize(word)
	}
	return id
}

func (op Operation) parameters() []object {
	out := []object{}
	for _, m := range pathParameter.FindAllStringSubmatch(op.Path, -1) {
		out = append(out, object{"name": m[1], "in": "path", "required": true, "schema": ofType("string")})
	}
	for _, p := range op.Parameters {
		out = append(out, object{"name": p.Name, "in": p.In, "description": p.Text, "schema": ofType(p.Type)})
	}
	return out
}

func (op Operation) responses(s *schemas) object {
	failure := s.anyOf(append([]reflect.Type{reflect.TypeFor[errorResponse]()}, op.Failures...))
	out := object{"default": object{"description": "The request failed.", "content": object{jsonMedia: object{"schema": failure}}}}
	if op.Upgrade != "" {
		out["101"] = object{"description": "The connection switches to the protocol " + op.Upgrade + ", which the Upgrade header of the request must name."}
		return out
	}
	headers := object{}
	for name := range responseHeaders {
		headers[name] = ref("headers", name)
	}
	status := "2XX" // 201 if the write creates an object
	if op.Method == http.MethodGet {
		status = "200"
	}
	out[status] = object{"description": "The request succeeded.", "headers": headers, "content": op.content(s)}
	return out
}

// content describes the bodies of a successful response, by media type.
func (op Operation) content(s *schemas) object {
	switch {
	case op.Media == Binary:
		return object{Binary: object{"schema": object{"type": "string", "format": "binary"}}}
	case op.Media != "":
		return object{op.Media: object{"schema": ofType("string")}}
	case len(op.Responses) == 0:
		return object{jsonMedia: object{}}
	}
	out := object{jsonMedia: object{"schema": s.anyOf(op.Responses)}}
	for _, p := range op.Parameters {
		if p.Name == "watch" { // the schema describes one line
			out[watchMedia] = object{"schema": s.of(reflect.TypeFor[api.WatchEvent]())}
		}
	}
	return out
}
