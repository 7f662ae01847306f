package client

import (
	"errors"
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/messages"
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
		cache.store(messages.Scope{}, toolListKey{principal: fmt.Sprint(i / 2)}, tool, toolCacheBytes)
	}
	if got, want := len(cache.entries), toolCacheBytes/tool.size(); got != want {
		t.Errorf("the cache has %d entries, want %d", got, want)
	}
}

func TestClient_DropsCachedDataOfScope(t *testing.T) {
	owners := []messages.Scope{{Tenant: "a"}, {Tenant: "a", Principal: "x"}, {Tenant: "a", Principal: "y"}, {Tenant: "b", Principal: "x"}}
	c := New(endpoint.Options{}, &API{
		Encode:     func(Request) (Object, func() Decoder, error) { return nil, nil, errors.ErrUnsupported },
		EncodeTool: func(model.Tool) Object { return nil },
	}, nil)
	var caches provider.Caches
	for i, owner := range owners {
		request := model.Request{Tenant: owner.Tenant, Principal: owner.Principal, Tools: []model.Tool{{Name: "t"}}}
		if _, err := c.Generate(provider.WithCaches(t.Context(), &caches), request, func(string) {}); !errors.Is(err, errors.ErrUnsupported) {
			t.Fatal(err)
		}
		c.scaled.store(owner, key{byte(i)}, scaledImage{}, imageCacheBytes)
	}
	for _, step := range []struct {
		dropped messages.Scope
		left    int
	}{{owners[1], 3}, {owners[0], 1}} {
		caches.Drop(step.dropped)
		if len(c.tools.entries) != step.left || len(c.scaled.entries) != step.left || c.scaled.size != step.left*entryBytes {
			t.Errorf("after dropping %v, %d tool lists and %d images remain, want %d", step.dropped, len(c.tools.entries), len(c.scaled.entries), step.left)
		}
	}
}
