package gateway_test

import (
	"context"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

type singleCallModel struct{}

func (singleCallModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if len(request.Messages) == 1 {
		return model.Response{ToolCalls: []model.ToolCall{{ID: "c", Name: "shop__find", Arguments: `{"what":"x"}`}}}, nil
	}
	return model.Response{Text: "done"}, nil
}

// BenchmarkCall makes the same call from a Run with a zero-cost model, from a direct client of the runtime,
// and through the gateway.
func BenchmarkCall(b *testing.B) {
	s := newFixture(b, shopTools(), func(options *psych.Options, _ *spec.Spec) { options.Model = psych.UseModel(singleCallModel{}) })
	scope, version := callers["token-of-ann"].Scope, s.version
	wait := func(b *testing.B, options ...psych.StartOption) {
		run, err := s.runtime.Start(b.Context(), scope, version, "x", options...)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := run.Wait(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	wait(b)
	b.Run("by a Run", func(b *testing.B) {
		for b.Loop() {
			wait(b)
		}
	})
	b.Run("by a client of the runtime", func(b *testing.B) {
		for b.Loop() {
			wait(b, psych.ByClient("bench", psych.Client{Tool: "shop__find", Arguments: `{"what":"x"}`}))
		}
	})
	const params = `"name":"shop__find","arguments":{"what":"x"}`
	for revision, message := range map[string]string{
		"2025-11-25": `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{` + params + `}}`,
		"2026-07-28": `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{` + params + `,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28",` +
			`"io.modelcontextprotocol/clientInfo":{"name":"bench","version":"1"},"io.modelcontextprotocol/clientCapabilities":{}}}}`,
	} {
		b.Run("through the gateway, "+revision, func(b *testing.B) {
			for b.Loop() {
				if _, body := s.post(s.url+"/mcp/support", message, map[string]string{
					"Authorization": "Bearer token-of-ann", "Mcp-Protocol-Version": revision, "Mcp-Method": "tools/call", "Mcp-Name": "shop__find",
				}); !strings.Contains(body, "found by") {
					b.Fatal(body)
				}
			}
		})
	}
	b.Run("Offer", func(b *testing.B) {
		var offered *offer.Offer
		for b.Loop() {
			var err error
			if offered, err = bridge.Engine(s.runtime).Offer(b.Context(), scope, version, psych.Client{}, offered); err != nil {
				b.Fatal(err)
			}
		}
	})
}
