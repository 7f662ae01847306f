package client

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/model"
)

func TestToolCache_EncodesOncePerScopeAndDefinition(t *testing.T) {
	encodings, ctx := 0, membudget.With(t.Context(), membudget.New(1<<20).Open("a", ""))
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
		got, err := c.newSession(t.Context(), model.Request{Tenant: step.tenant, Principal: step.principal, Tools: tools}).encode(ctx, plan{})
		if err != nil {
			t.Fatal(err)
		}
		if want := `{"tools":[{"t` + step.description + `":` + step.schema + `}]}`; string(got.body.text) != want || encodings != step.encodings {
			t.Errorf("%+v: got %s after %d encodings", step, got.body.text, encodings)
		}
	}
}
