package server_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"supd/supervisor/client"
	"supd/supervisor/server"
	"supd/supervisor/test/servertest"
	"supd/supervisor/test/waittest"
)

// description is the OpenAPI description that a server returned.
type description struct{ doc *openapi3.T }

// loadDescription fetches and validates the description. It then forbids fields that are not described, which the
// published description allows for the sake of later versions.
func loadDescription(t *testing.T, url string) description {
	t.Helper()
	resp, b := request(t, http.MethodGet, url+"/v1/openapi.json", nil, "")
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("GET /v1/openapi.json = %d %s", resp.StatusCode, b)
	}
	doc, err := openapi3.NewLoader().LoadFromData(b)
	if err == nil {
		err = doc.Validate(t.Context())
	}
	if err != nil {
		t.Fatalf("the description is invalid: %v", err)
	}
	for _, schema := range doc.Components.Schemas {
		schema.Value.WithoutAdditionalProperties()
	}
	return description{doc}
}

func (d description) operation(method, pattern string) *openapi3.Operation {
	if item := d.doc.Paths.Value(pattern); item != nil {
		return item.GetOperation(method)
	}
	return nil
}

// check validates the status, headers and body of a response.
func (d description) check(t *testing.T, method, pattern string, resp *http.Response, body []byte) error {
	t.Helper()
	in := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{
			Request: &http.Request{Method: method},
			Route:   &routers.Route{Spec: d.doc, Path: pattern, Method: method, Operation: d.operation(method, pattern)},
		},
		Status: resp.StatusCode, Header: resp.Header,
	}
	return openapi3filter.ValidateResponse(t.Context(), in.SetBodyBytes(body))
}

func checkJSON(schema *openapi3.SchemaRef, text []byte) error {
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		return err
	}
	return schema.Value.VisitJSON(v)
}

// TestOpenAPIDescribesTheResponses requests every route for the objects of two clusters. Changes are dry runs.
func TestOpenAPIDescribesTheResponses(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	_, story := serve(t, servertest.Story())
	_, bare := serve(t, bareCluster())
	d := loadDescription(t, story.URL)
	succeeded := map[string]bool{}
	for _, rt := range server.Routes() {
		op := d.operation(rt.Method, rt.Pattern)
		if (op != nil) != (rt.Does != "") {
			t.Errorf("%s %s: described: %t, want only the routes of the manual", rt.Method, rt.Pattern, op != nil)
		}
		if op == nil {
			continue
		}
		for _, call := range callsOf(t, rt) {
			for _, url := range []string{story.URL, bare.URL} {
				resp, b := request(t, rt.Method, url+call.path, nil, call.body)
				if err := d.check(t, rt.Method, rt.Pattern, resp, b); err != nil {
					t.Errorf("%s %s = %d: %.600s", rt.Method, call.path, resp.StatusCode, err)
				}
				if op.RequestBody == nil && strings.Contains(string(b), "invalid request body") {
					t.Errorf("%s %s reads a body that is not described. Add a line to routeShapes", rt.Method, rt.Pattern)
				}
				if resp.StatusCode >= http.StatusMultipleChoices {
					continue
				}
				succeeded[op.OperationID] = true
				if op.RequestBody == nil {
					continue
				}
				if err := checkJSON(op.RequestBody.Value.Content.Get("application/json").Schema, []byte(call.body)); err != nil {
					t.Errorf("%s %s accepts a body that the description rejects: %.600s", rt.Method, call.path, err)
				}
			}
		}
	}
	for _, id := range []string{"getNamespacedSecretsByName", "putNamespacedSecretsByName", "postNamespacedSecretsByNameKeys", "deleteNamespacedSecretsByName"} {
		if !succeeded[id] {
			t.Errorf("no successful response of %s was validated", id)
		}
	}
	if len(succeeded) < 50 {
		t.Errorf("only %d operations succeeded, want at least 50", len(succeeded))
	}
}

// TestOpenAPIValidation checks that the validator rejects wrong responses, and that it accepts the lines of a watch.
func TestOpenAPIValidation(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	d := loadDescription(t, hs.URL)
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}}
	for text, valid := range map[string]bool{
		`{"version": "1", "node": "n1"}`:             true,
		`{"version": 1, "node": "n1"}`:               false,
		`{"version": "1"}`:                           false,
		`{"version": "1", "node": "n1", "other": 1}`: false,
	} {
		if err := d.check(t, http.MethodGet, "/v1/version", resp, []byte(text)); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid: %t", text, err, valid)
		}
	}

	req, err := http.NewRequestWithContext(waittest.Context(t), http.MethodGet, hs.URL+"/v1/members?watch=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	watch, err := hs.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Body.Close()
	line, err := bufio.NewReader(watch.Body).ReadBytes('\n')
	media := d.operation(http.MethodGet, "/v1/members").Responses.Status(http.StatusOK).Value.Content.Get(watch.Header.Get("Content-Type"))
	if err != nil || media == nil {
		t.Fatalf("a watch returned %s and %v, with the description %v", watch.Header.Get("Content-Type"), err, media)
	}
	if err := checkJSON(media.Schema, line); err != nil {
		t.Errorf("the first line of a watch: %.600s", err)
	}
}

func TestEveryAccountCanReadTheCA(t *testing.T) {
	t.Parallel()
	g := newFixture(t, nil)
	for _, account := range []string{"metrics", "elsewhere"} {
		resp := g.ask(identity{bearer: g.tokens[account]}, http.MethodGet, client.CAPath, "")
		var got struct{ Certificate string }
		if err := json.Unmarshal([]byte(body(t, resp)), &got); err != nil || got.Certificate != string(g.ca.Certificate()) {
			t.Errorf("account %s got %d, %q and %v, want the CA certificate", account, resp.StatusCode, got.Certificate, err)
		}
	}
}

func TestOtherFormatsAreRefusedWithAdvice(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	for text, want := range map[string]string{
		`statefulset "web" {}`:                   "not a JSON object",
		"apiVersion: supd/v1\nkind: StatefulSet": "not a JSON object",
		`{"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"selector": {}}}`: `apiVersion "apps/v1"`,
	} {
		resp, b := request(t, http.MethodPut, hs.URL+"/v1/namespaces/default/statefulsets/web", nil, text)
		if e := errorOf(t, b); resp.StatusCode != http.StatusBadRequest || !strings.Contains(e.Message, want) || !strings.Contains(e.Message, "supctl convert") {
			t.Errorf("PUT of %s = %d %s, want 400 with %q and advice", text, resp.StatusCode, b, want)
		}
	}
}

// supctl convert skips Secret documents, so it must not be suggested for them.
func TestASecretInAnotherFormatIsRefusedWithAdvice(t *testing.T) {
	t.Parallel()
	_, hs := serve(t, servertest.Story())
	for _, text := range []string{
		"apiVersion: v1\nkind: Secret\nstringData: {password: s3cret}",
		`{"apiVersion": "v1", "kind": "Secret", "stringData": {"password": "s3cret"}}`,
	} {
		resp, b := request(t, http.MethodPut, hs.URL+"/v1/namespaces/default/secrets/db", nil, text)
		if e := errorOf(t, b); resp.StatusCode != http.StatusBadRequest || !strings.Contains(e.Message, "supctl apply") || strings.Contains(e.Message, "s3cret") {
			t.Errorf("PUT of %s = %d %s, want 400 with advice and without the value", text, resp.StatusCode, b)
		}
	}
}
