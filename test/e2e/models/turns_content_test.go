package models_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestStructuredResult_ShownUnlessTextDuplicatesIt(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
	runtime := newTurnRuntime(t, calling("s__find"), psych.Options{})
	for _, c := range []struct {
		text, structured string
		both             bool
	}{
		{"Found 2 orders.", `{"ids":[7,8]}`, true},
		{"{\n \"b\": 1.0, \"a\": \"\\u00e9\"\n}", `{"a":"é","b":1}`, false},
		{`{"id":9007199254740993}`, `{"id":9007199254740992}`, true},
		{"none", `0`, true}, {"none", `null`, false}, {"hello", `"hello"`, false},
	} {
		server.On("tools/call", mcptest.Answer(`{"content":[{"type":"text","text":`+string(must(json.Marshal(c.text)))+`}],"structuredContent":`+c.structured+`}`).Once())
		want := c.text
		if c.both {
			want += "\n" + c.structured
		}
		if got := completed(t, start(t, runtime, using(server, ""))).Text; got != want {
			t.Errorf("model read %q, want %q", got, want)
		}
	}
}

func TestImages_ReachModelAndAreIdentifiedPerTenant(t *testing.T) {
	t.Parallel()
	png := []byte("\x89PNG\r\n\x1a\npixels")
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "shot"}))
	server.On("tools/call", mcptest.Answer(`{"content":[{"type":"text","text":"before"},{"type":"image","mimeType":"image/JPEG; x=y","data":"`+
		base64.StdEncoding.EncodeToString(png)+`"},{"type":"text","text":"after"}]}`))
	p := calling("s__shot")
	runtime := newTurnRuntime(t, p, psych.Options{Store: openStore(t)})
	attach := psych.Attach(model.Part{Type: model.PartImage, Data: png})
	run := start(t, runtime, using(server, ""), attach)
	completed(t, run)
	completed(t, start(t, runtime, using(server, ""), psych.Following(run.ID())))

	history := p.requests[2].Messages // read back from the store
	input, result := history[0].Parts[1], history[2].Parts
	if !bytes.Equal(input.Data, png) || !bytes.Equal(result[1].Data, png) || result[1].MediaType != "image/png" ||
		result[0].Text != "before" || result[2].Text != "after" || input.Digest != result[1].Digest {
		t.Errorf("input %+v, result %+v", input, result)
	}
	other := must(runtime.Start(t.Context(), messages.Scope{Tenant: "globex"}, must(spec.Parse("s", []byte("name: a\n"+plain))), "go", attach))
	if first[journal.RunStarted](t, other).Attachments[0].Digest == input.Digest {
		t.Error("two tenants share a digest")
	}
}

func TestOutputSchema_RepairsThenFails(t *testing.T) {
	t.Parallel()
	type order struct {
		ID int `json:"id"`
	}
	fields := plain + "output_schema: " + string(must(psych.OutputSchema[order]()))
	replies := []string{"Order seven.", `{"id":"7"}`, "Here:\n```json\n{\"id\": 7}\n```", "{}", "{}", "{}"}
	p := &port{respond: func(n int, _ model.Request, _ func(string)) (model.Response, error) {
		return model.Response{Text: replies[n-1], Usage: model.Usage{Output: new(int64(5))}}, nil
	}}
	runtime := newTurnRuntime(t, p, psych.Options{Store: openStore(t)})
	run := start(t, runtime, fields)
	completed(t, run)
	result := completed(t, must(runtime.Resume(t.Context(), run.ID())))
	if got, err := psych.Output[order](result); err != nil || got.ID != 7 || *result.Usage.Output != 15 {
		t.Fatalf("result %+v: %v", result, err)
	}
	if feedback := p.requests[2].Messages[4].Text; !strings.Contains(feedback, "integer") {
		t.Errorf("feedback = %q", feedback)
	}
	result, err := start(t, runtime, fields).Wait(t.Context())
	if failure.KindOf(err) != failure.KindModelError || !strings.Contains(err.Error(), "output_schema") || result.Output != "" || len(p.requests) != 6 {
		t.Errorf("after %d requests: %+v, %v", len(p.requests), result, err)
	}
}

func TestFallback_KeepsStateAtItsEndpointAndResetsText(t *testing.T) {
	t.Parallel()
	primary := &port{respond: func(n int, _ model.Request, onText func(string)) (model.Response, error) {
		if n > 1 {
			onText("half")
			return model.Response{}, errors.New("quota exceeded")
		}
		return model.Response{
			ToolCalls: []model.ToolCall{{ID: "c", Name: "ids"}},
			Parts:     []model.Part{{Type: model.PartState, State: []byte(`1`)}, {Type: model.PartToolCall, State: []byte(`2`)}},
		}, nil
	}}
	backup := calling("")
	ids := psych.NewTool("ids", "", func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
		runID, callID := psych.CallIDs(ctx)
		return runID + " " + callID, nil
	})
	runtime := newTurnRuntime(t, primary, psych.Options{Tools: []psych.HostTool{ids}, Models: map[string]psych.Model{"backup": psych.UseModel(backup)}})
	text := ""
	run := start(t, runtime, "tools: [ids]\nmodel: {model: m, temperature: 0.5, extra_body: {seed: 1}, fallback: [{endpoint: backup, model: b}]}",
		psych.OnText(func(delta string) { text += delta }), psych.OnTextReset(func() { text += "<reset>" }))
	if got := completed(t, run).Text; got != run.ID()+" c" || text != "half<reset>" {
		t.Errorf("result %q, streamed %q", got, text)
	}
	hasState := func(request model.Request) bool {
		return slices.ContainsFunc(request.Messages[1].Parts, func(part model.Part) bool { return part.State != nil })
	}
	own, foreign := primary.requests[1], backup.requests[0]
	if !hasState(own) || string(own.ExtraBody) != `{"seed":1}` || hasState(foreign) || foreign.ExtraBody != nil || foreign.Model != "b" || *foreign.Temperature != 0.5 {
		t.Errorf("primary got %+v, fallback got %+v", own, foreign)
	}
}
