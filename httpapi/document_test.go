package httpapi_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/gateway"

	"github.com/goccy/go-yaml"
	"github.com/google/jsonschema-go/jsonschema"

	"github.com/psych-systems/psych-go/httpapi"
)

// apiDocument is the part of openapi.yaml that the tests validate requests and responses against.
type apiDocument struct {
	Paths      map[string]map[string]json.RawMessage `json:"paths"`
	Components struct {
		Schemas   map[string]*jsonschema.Schema `json:"schemas"`
		Responses map[string]bodySchema         `json:"responses"`
	} `json:"components"`
}

type operation struct {
	RequestBody bodySchema            `json:"requestBody"`
	Responses   map[string]bodySchema `json:"responses"`
}

// bodySchema describes a request or response body, or refers to a shared description.
type bodySchema struct {
	Ref      string `json:"$ref"`
	Required bool   `json:"required"`
	Content  map[string]struct {
		Schema json.RawMessage `json:"schema"`
	} `json:"content"`
}

var parseDocument = sync.OnceValues(func() (document apiDocument, err error) {
	text, err := yaml.YAMLToJSON(httpapi.Document)
	if err == nil {
		text = bytes.ReplaceAll(text, []byte("#/components/schemas/"), []byte("#/$defs/"))
		err = json.Unmarshal(text, &document)
	}
	return document, err
})

// readDocument returns the document, which all tests share.
func readDocument(t testing.TB) apiDocument {
	t.Helper()
	document, err := parseDocument()
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// matchesTemplate reports whether a path such as /v1/runs/r1 fits a template such as /v1/runs/{id}.
func matchesTemplate(template, path string) bool {
	return slices.EqualFunc(strings.Split(template, "/"), strings.Split(path, "/"), func(want, got string) bool {
		return want == got || strings.HasPrefix(want, "{") && got != ""
	})
}

func (d apiDocument) find(t testing.TB, method, path string) operation {
	t.Helper()
	for template, methods := range d.Paths {
		written, has := methods[strings.ToLower(method)]
		if !has || !matchesTemplate(template, path) {
			continue
		}
		var found operation
		if err := json.Unmarshal(written, &found); err != nil {
			t.Fatal(err)
		}
		return found
	}
	t.Fatalf("the document has no %s %s", method, path)
	return operation{}
}

func (d apiDocument) validate(schema bodySchema, contentType string, body []byte) error {
	if name, refers := strings.CutPrefix(schema.Ref, "#/components/responses/"); refers {
		schema = d.Components.Responses[name]
	}
	contentType, _, _ = strings.Cut(contentType, ";")
	content, described := schema.Content[contentType]
	if !described {
		return fmt.Errorf("content type %s is not documented", contentType)
	}
	if contentType != "application/json" {
		return nil
	}
	resolved, err := d.compile(content.Schema)
	if err != nil {
		return err
	}
	var value any
	if err := json.Unmarshal(body, &value); err != nil {
		return err
	}
	return resolved.Validate(value)
}

// compiled caches schemas by their text.
var compiled sync.Map

func (d apiDocument) compile(text json.RawMessage) (*jsonschema.Resolved, error) {
	once, _ := compiled.LoadOrStore(string(text), sync.OnceValues(func() (*jsonschema.Resolved, error) {
		var schema jsonschema.Schema
		if err := json.Unmarshal(text, &schema); err != nil {
			return nil, err
		}
		root := jsonschema.Schema{Defs: d.Components.Schemas, AllOf: []*jsonschema.Schema{&schema}}
		return root.Resolve(nil)
	}))
	return once.(func() (*jsonschema.Resolved, error))()
}

// localTime matches a JSON member whose value is a time with an offset from UTC.
var localTime = regexp.MustCompile(`"\w+":"\d{4}-\d\d-\d\dT[\d:.]+[+-]\d\d:\d\d"`)

// check validates a request and its response against the document.
func (d apiDocument) check(t testing.TB, request *http.Request, sent []byte, response *http.Response, got []byte) {
	t.Helper()
	operation := d.find(t, request.Method, request.URL.Path)
	schema, own := operation.Responses[strconv.Itoa(response.StatusCode)]
	if !own {
		schema = operation.Responses["default"]
	}
	if err := d.validate(schema, response.Header.Get("Content-Type"), got); err != nil {
		t.Errorf("%s %s returned %d, %s, which violates the document: %v", request.Method, request.URL.Path, response.StatusCode, got, err)
	}
	// A schedule's times are in its own zone. All others are in UTC, whatever the machine's zone.
	if member := localTime.Find(got); member != nil && !strings.Contains(request.URL.Path, "/schedules") {
		t.Errorf("%s %s returned %s, which is not in UTC", request.Method, request.URL.Path, member)
	}
	if response.StatusCode < http.StatusBadRequest && len(operation.RequestBody.Content) > 0 && (operation.RequestBody.Required || len(sent) > 0) {
		if err := d.validate(operation.RequestBody, "application/json", sent); err != nil {
			t.Errorf("%s %s accepted %s, which violates the document: %v", request.Method, request.URL.Path, sent, err)
		}
	}
}

func TestOpenAPI_ListsExactlyTheRoutes(t *testing.T) {
	var got []string
	for path, methods := range readDocument(t).Paths {
		for method := range methods {
			if method != "parameters" {
				got = append(got, strings.ToUpper(method)+" "+path)
			}
		}
	}
	routes := append(httpapi.New(httpapi.Options{}).Routes(), "POST "+gateway.Path, "POST "+gateway.AgentPath)
	routes = slices.DeleteFunc(routes, func(pattern string) bool { return pattern == "/v1/" }) // the handler of unknown routes
	for i, pattern := range routes {
		routes[i] = strings.Replace(pattern, "...}", "}", 1) // OpenAPI cannot express a parameter with slashes
	}
	slices.Sort(got)
	slices.Sort(routes)
	if !slices.Equal(got, routes) {
		t.Errorf("documented:\n%v\nimplemented:\n%v", got, routes)
	}
}
