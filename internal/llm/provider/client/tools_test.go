package client

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

func TestToolCache_EncodesOncePerScopeAndDefinition(t *testing.T) {
	encodings := 0
	c := New(endpoint.Options{}, &API{
		Encode: func(r Request) (Object, func() Decoder, error) { return NewObject("tools", r.EncodedTools), nil, nil },
		EncodeTool: func(tool model.Tool) Object {
			encodings++
			return NewObject(tool.Name+tool.Description, tool.InputSchema)
		},
	}, nil)
	for _, step := range []struct {
		tenant, principal, description, schema string
		encodings                              int
	}{
		{"a", "x", "d", "1", 1}, {"a", "x", "d", "1", 1}, {"b", "x", "d", "1", 2}, {"a", "y", "d", "1", 3},
		{"a", "x", "e", "1", 4}, {"a", "x", "d", "2", 5}, {"a", "x", "d", "1", 5},
	} {
		tools := []model.Tool{{Name: "t", Description: step.description, InputSchema: []byte(step.schema)}}
		got, err := c.newSession(model.Request{Tenant: step.tenant, Principal: step.principal, Tools: tools}, false).encode(t.Context(), plan{})
		if err != nil {
			t.Fatal(err)
		}
		if want := `{"tools":[{"t` + step.description + `":` + step.schema + `}]}`; string(got.body.text) != want || encodings != step.encodings {
			t.Errorf("%+v: got %s after %d encodings", step, got.body.text, encodings)
		}
	}
}

func TestToolCache_LimitsSize(t *testing.T) {
	var cache sizedCache[toolListKey, toolList]
	tool := toolList{encoded: []EncodedTool{{JSON: make([]byte, 100<<10)}}}
	for i := range 1000 {
		cache.store(toolListKey{principal: fmt.Sprint(i / 2)}, tool, toolCacheBytes)
	}
	if got, want := len(cache.entries), toolCacheBytes/tool.size(); got != want {
		t.Errorf("the cache has %d entries, want %d", got, want)
	}
}
