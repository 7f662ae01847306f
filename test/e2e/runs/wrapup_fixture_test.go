package runs_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// study is the input of a [researcher].
type study struct {
	// Turns is the number of responses, including the final one. Each other one delegates Parts, or else calls Tool.
	Turns int
	Parts []study `json:",omitempty"`
	// Tool is crm__read by default. Its result has Page bytes, and arrives after Wait. With ShortEnd, the last one is empty.
	Tool     string        `json:",omitempty"`
	Page     int           `json:",omitempty"`
	Wait     time.Duration `json:",omitempty"`
	ShortEnd bool          `json:",omitempty"`
	// Pace is the duration of a response. The turn Slow takes ten times as long, Hang never ends, and Miss finds no prompt cache.
	Pace             time.Duration `json:",omitempty"`
	Slow, Hang, Miss int           `json:",omitempty"`
}

func (s study) String() string {
	encoded, _ := json.Marshal(s)
	return string(encoded)
}

// above returns a study that delegates the given ones, and then answers.
func above(parts ...study) study { return study{Turns: 2, Parts: parts, Pace: time.Second} }

// researcher is a model that follows a [study]. Its usage grows with its history, and it has a prompt cache. It ends with
// "answer(...)" or "report(...)", around the results of its sub-agents.
type researcher struct{}

func (researcher) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	var s study
	if err := json.Unmarshal([]byte(request.Messages[0].Text), &s); err != nil {
		return model.Response{}, err
	}
	tokens := func(messages []model.Message) int64 { return int64(500 + history.Size(messages...)/4) }
	turn := 1
	var cached int64
	var found string
	for i, message := range request.Messages {
		if message.Role == model.RoleAssistant {
			turn++
			cached = tokens(request.Messages[:i])
		} else if message.Role == model.RoleTool && len(s.Parts) > 0 {
			found += message.Text
		}
	}
	switch turn {
	case s.Miss:
		cached = 0
	case s.Slow:
		s.Pace *= 10
	case s.Hang:
		onText("half a sentence")
		s.Pace = 24 * time.Hour
	}
	usage := model.Usage{CacheRead: &cached, CacheWrite: new(tokens(request.Messages) - cached), Output: new(int64(40))}
	response := model.Response{Usage: usage}
	switch {
	case request.NoToolCalls:
		response.Text = "report(" + found + ")"
		// This usage gets its own record, after which an ordinary answer would be stored before the end of its Run.
		response.ExtraUsage.Input = new(int64(1))
	case turn >= s.Turns:
		response.Text = "answer(" + found + ")"
	default:
		response.ToolCalls = s.calls(turn)
	}
	return response, backoff.Sleep(ctx, s.Pace)
}

func (s study) calls(turn int) (calls []model.ToolCall) {
	for i, part := range s.Parts {
		calls = append(calls, harness.Call(fmt.Sprintf("c%d_%d", turn, i), "child", fmt.Sprintf(`{"task":%q}`, part)))
	}
	if len(calls) > 0 {
		return calls
	}
	if s.ShortEnd && turn == s.Turns-1 {
		s.Page = 0
	}
	arguments := fmt.Sprintf(`{"n":%d,"page":%d,"wait":%d}`, turn, s.Page, s.Wait)
	return []model.ToolCall{harness.Call(fmt.Sprint("c", turn), cmp.Or(s.Tool, "crm__read"), arguments)}
}

// institute is a runtime whose model is a [researcher].
type institute struct {
	treeFixture
	library *mcptest.Server
}

func newInstitute(t testing.TB, store journal.Store) institute {
	page := func(call mcptest.Call) mcptest.Result {
		arguments := gjson.Parse(string(call.Arguments))
		_ = backoff.Sleep(t.Context(), time.Duration(arguments.Get("wait").Int())) // the test has ended
		return mcptest.Text("page" + strings.Repeat("x", int(arguments.Get("page").Int())))
	}
	read := harness.Tool("read", page)
	read.Annotations = `{"readOnlyHint":true}`
	write := harness.Tool("write", page)
	write.Annotations = `{"readOnlyHint":false}`
	library := mcptest.NewServer(t, mcptest.Tools(read, write))
	runtime := harness.Start(t, psych.Options{
		Model:     psych.UseModel(researcher{}),
		MCP:       &psych.MCP{},
		Store:     store,
		Approvals: harness.NoApprovals,
		Prices:    map[string]model.Prices{"default": {"m": {Input: 3, Output: 15, CacheRead: new(0.3), CacheWrite: new(3.75)}}},
	})
	return institute{treeFixture{Runtime: runtime, t: t}, library}
}

// agent returns a Spec with as many levels as the first parts of a study have. Only its root has the limits.
func (f institute) agent(limits spec.Limits, s study) spec.Version {
	return harness.Agent(f.t, func(level *spec.Spec) {
		level.Limits = limits
		level.Limits.MaxTurns = 100
		for ; len(s.Parts) > 0; s = s.Parts[0] {
			child := &spec.Spec{Model: level.Model, MCPServers: level.MCPServers, Limits: spec.Limits{MaxTurns: 100}}
			level.Agents = []spec.Agent{{Name: "child", Description: "Helps.", Spec: child}}
			level = child
		}
	}, harness.ServerSpec(f.library))
}

// studied is the end of a study's root Run.
type studied struct {
	psych.Result
	id   string
	err  error
	took time.Duration
}

func (s studied) String() string {
	return fmt.Sprintf("%s after %s and %d tokens (%v): %s", s.State, s.took, s.Usage.Tokens(), s.err, s.Text)
}

func (f institute) conduct(limits spec.Limits, s study) studied {
	start := time.Now()
	run, err := f.Start(f.t.Context(), harness.Acme, f.agent(limits, s), s.String())
	testfail.On(f.t, err)
	result, err := run.Wait(harness.Timeout(f.t, time.Hour))
	return studied{result, run.ID(), err, time.Since(start)}
}
