package modelcall

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func isProbe(request model.Request) bool {
	return request.Messages[len(request.Messages)-1].Text == provider.ProbeText
}

// outcome names what a step's error means for its Run.
func outcome(err error) string {
	if _, outage := errors.AsType[*Outage](err); outage {
		return "outage"
	}
	if err != nil {
		return "failure"
	}
	return "answer"
}

// failsIf returns a model that responds with status to the requests that match, and answers the others.
func failsIf(status int, matches func(model.Request) bool) portFunc {
	return func(request model.Request) (model.Response, error) {
		if matches(request) {
			return model.Response{}, statusError(status, "nope")
		}
		return model.Response{Text: "ok"}, nil
	}
}

func reasoning(text string) []model.Part {
	return []model.Part{{Type: model.PartState, State: json.RawMessage(`"` + text + `"`), Origin: "o"}}
}

// sameContent reports whether two requests differ only in how the port retries and reports them.
func sameContent(a, b model.Request) bool {
	for _, request := range []*model.Request{&a, &b} {
		request.Attempts = 0
		request.ServerErrors = 0
		request.OnReset = nil
		request.Extras = nil
	}
	return reflect.DeepEqual(a, b)
}

// Each turn meets an outage of any length, in which the endpoint fails every request in any way. Status 200 stands for
// an empty response.
func TestDiagnose_TransientFailuresChangeNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		step := longStep()
		step.Attempts = rapid.IntRange(0, 1).Draw(t, "attempts")
		step.Spec.Model.ReasoningEffort = rapid.SampledFrom([]string{"", "none", "high"}).Draw(t, "effort")
		step.Spec.Model.MaxOutputTokens = rapid.SampledFrom([]int{0, 300, 20_000}).Draw(t, "limit")
		step.History.Messages[1].Parts = reasoning("earlier")
		if rapid.Bool().Draw(t, "fallback") {
			step.Spec.Model.Fallback = &[]spec.Fallback{{Model: "other"}}
		}
		outage := rapid.SliceOfN(rapid.SampledFrom([]int{200, 400, 400, 422, 429, 500, 500, 503}), 0, 20).Draw(t, "statuses")
		endpoint := func(model.Request) (model.Response, error) {
			if len(outage) == 0 {
				return model.Response{Text: "ok"}, nil
			}
			status := outage[0]
			outage = outage[1:]
			return model.Response{}, statusError(status, "nope")
		}
		for { // the Run retries, or its user does
			response, requests, err := do(&step, endpoint)
			for _, request := range requests {
				if !isProbe(request) && !sameContent(request, step.request(spec.Fallback{Model: request.Model})) {
					t.Fatalf("a request was changed: %.300v", request)
				}
			}
			if step.History.Compaction != (journal.Compaction{}) || response.Parts != nil {
				t.Fatalf("the history was changed: %+v, %+v", step.History.Compaction, response.Parts)
			}
			if response.Text == "ok" {
				return
			}
			if outcome(err) == "outage" {
				step.Meter.Observe(journal.RetryScheduled{Because: err.Error()}, nil)
			}
		}
	})
}

func TestDiagnose_StopsIfProbesFail(t *testing.T) {
	for _, test := range []struct {
		statuses []int
		want     string
	}{
		{[]int{400, 400, 400}, "failure"},
		{[]int{500, 500, 500}, "outage"},
		{[]int{400, 500, 500}, "outage"},
		{[]int{500, 400, 400}, "outage"},
		{[]int{400, 429}, "outage"},
		{[]int{400, 400, 503}, "outage"},
		{[]int{400, 401}, "failure"},
		{[]int{200, 200, 200, 200}, "answer"},
	} {
		step, sent := longStep(), 0
		_, requests, err := do(&step, func(model.Request) (model.Response, error) {
			sent++
			return model.Response{}, statusError(test.statuses[min(sent, len(test.statuses))-1], "the provider's reason")
		})
		if outcome(err) != test.want || len(requests) != len(test.statuses) || (err != nil && !strings.Contains(err.Error(), "the provider's reason")) {
			t.Errorf("%v: %s after %d requests: %v", test.statuses, outcome(err), len(requests), err)
		}
	}
}

func TestDiagnose_RetriesInPlaceUnlessTheEndpointMayBeDown(t *testing.T) {
	for name, test := range map[string]struct {
		attempts    int
		hasFallback bool
		// statuses has the response to each request, and want its Attempts.
		statuses, want []int
	}{
		"a rejection":                  {1, false, []int{400, 400, 400}, []int{1, 0, 0}},
		"status 500":                   {1, false, []int{500, 500, 500}, []int{1, 1, 1}},
		"empty responses":              {1, false, []int{200, 200, 429}, []int{1, 1, 0}},
		"empty, before a fallback":     {1, true, []int{200, 200, 429, 401}, []int{1, 1, 1, 1}},
		"a rejection, then status 500": {1, false, []int{400, 500, 500}, []int{1, 0, 0}},
		"the same with a fallback":     {0, true, []int{400, 401, 500, 500}, []int{2, 0, 0, 0}},
	} {
		step := longStep()
		step.Attempts = test.attempts
		if test.hasFallback {
			step.Spec.Model.Fallback = &[]spec.Fallback{{Model: "other"}}
		}
		var got []int
		_, _, _ = do(&step, func(request model.Request) (model.Response, error) {
			got = append(got, request.Attempts)
			return model.Response{}, statusError(test.statuses[min(len(got), len(test.statuses))-1], "nope")
		})
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the requests had the attempts %v, want %v", name, got, test.want)
		}
	}
}

func TestDiagnose_ProbesOnlySomeRetriesOfAnOutage(t *testing.T) {
	for name, record := range map[string]func(*Outage) journal.RetryScheduled{
		"an earlier release": func(down *Outage) journal.RetryScheduled {
			return journal.RetryScheduled{Dependency: down.Dependency, Because: down.Error()}
		},
		"an error that quotes the phrase": func(down *Outage) journal.RetryScheduled {
			return journal.RetryScheduled{Dependency: down.Dependency, Because: probeFailed, Diagnosed: &down.Diagnosed}
		},
	} {
		step := longStep()
		var counts []int
		for range 6 {
			_, requests, err := do(&step, failsIf(500, func(model.Request) bool { return true }))
			down, _ := errors.AsType[*Outage](err)
			step.Meter.Observe(record(down), nil)
			counts = append(counts, len(requests))
		}
		if want := []int{3, 1, 1, 1, 3, 1}; !slices.Equal(counts, want) {
			t.Errorf("%s: the attempts made %v requests, want %v", name, counts, want)
		}
	}
}

// streamingPort is a [model.Port] that can deliver text.
type streamingPort func(context.Context, model.Request, func(string)) (model.Response, error)

func (f streamingPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	return f(ctx, request, onText)
}

func TestDiagnose_CancelsProbeAndShowsNothingOfIt(t *testing.T) {
	probed, shown := false, ""
	port := streamingPort(func(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
		switch {
		case isProbe(request):
			probed = true
			onText("probe")
			if ctx.Err() == nil {
				t.Error("the probe was not cancelled")
			}
			return model.Response{ToolCalls: []model.ToolCall{{Name: "pay"}}, Usage: model.Usage{Input: new(int64(7))}}, ctx.Err()
		case !probed:
			return model.Response{}, statusError(400, "nope")
		}
		onText("answer")
		return model.Response{Text: "answer"}, nil
	})
	entries, err := Caller{Port: port, Now: time.Now, OnText: func(delta string) { shown += delta }}.Do(t.Context(), longStep())
	if err != nil || len(entries) != 2 || shown != "answer" {
		t.Fatalf("shown %q, entries %+v, error %v", shown, entries, err)
	}
	if entries[0].(journal.ModelCallDiscarded).Usage.Tokens() != 7 || len(entries[1].(journal.ModelCallFinished).ToolCalls) > 0 {
		t.Errorf("entries %+v", entries)
	}
}

func TestSimplify_RemovesOnlyWhatIsInTheWay(t *testing.T) {
	hasReasoning := func(r model.Request) bool { return len(r.Messages) > 1 && r.Messages[1].Parts != nil }
	for want, cause := range map[string]func(model.Request) bool{
		"without earlier reasoning":                         hasReasoning,
		"with an output limit of 4096":                      func(r model.Request) bool { return r.MaxOutputTokens == 0 },
		"without thinking":                                  func(r model.Request) bool { return r.ReasoningEffort == "high" },
		"without thinking and with an output limit of 4096": func(r model.Request) bool { return r.ReasoningEffort == "high" || r.MaxOutputTokens == 0 },
	} {
		for _, status := range []int{200, 400, 422, 500} {
			step := longStep()
			step.History.Messages[1].Parts = reasoning("earlier")
			response, _, err := do(&step, failsIf(status, cause))
			if err != nil || len(response.Warnings) != 1 || !strings.HasPrefix(response.Warnings[0], provider.SimplerPrefix+want+",") {
				t.Errorf("%s, status %d: warnings %q, error %v", want, status, response.Warnings, err)
			}
		}
	}
}

func TestSimplify_DropsRejectedReasoningOnce(t *testing.T) {
	step := longStep()
	step.History.Messages[1].Parts = reasoning("foreign")
	endpoint := func(request model.Request) (model.Response, error) {
		if sent, _ := json.Marshal(request.Messages); strings.Contains(string(sent), "foreign") {
			return model.Response{}, statusError(400, "nope")
		}
		return model.Response{Text: "ok", Parts: reasoning("own")}, nil
	}
	for turn, want := range []int{4, 1, 1} {
		response, requests, err := do(&step, endpoint)
		last := requests[len(requests)-1]
		sent, _ := json.Marshal(last.Messages)
		if err != nil || len(requests) != want || last.ReasoningEffort != "high" {
			t.Fatalf("turn %d: %d requests, effort %q, error %v", turn, len(requests), last.ReasoningEffort, err)
		}
		if strings.Count(string(sent), `"own"`) != turn || strings.Contains(string(sent), reasoningRejected) {
			t.Errorf("turn %d sent the wrong reasoning: %s", turn, sent[len(sent)-500:])
		}
		step.History.Messages = append(step.History.Messages,
			model.Message{Role: model.RoleAssistant, Text: response.Text, Parts: response.Parts}, model.Message{Role: model.RoleUser, Text: "more"})
	}
}

// In each case the history is too long, and the endpoint also rejects one of the changes that come before a shorter one.
func TestSimplify_UndoesRejectedChange(t *testing.T) {
	for name, rejects := range map[string]func(model.Request) bool{
		"always reasons":        func(r model.Request) bool { return r.ReasoningEffort != "high" },
		"has a thinking budget": func(r model.Request) bool { return r.MaxOutputTokens > 0 },
	} {
		for _, status := range []int{200, 400, 500} {
			step := longStep()
			response, _, err := do(&step, func(request model.Request) (model.Response, error) {
				if rejects(request) {
					return model.Response{}, statusError(400, "nope")
				}
				return failsIf(status, func(r model.Request) bool { return history.Size(r.Messages...) > 30_000 })(request)
			})
			if response.Text != "ok" {
				t.Errorf("%s, status %d: warnings %q, error %v", name, status, response.Warnings, err)
			}
		}
	}
}

func TestSimplify_NeverRemovesExtraBody(t *testing.T) {
	step := longStep()
	_, _, err := do(&step, failsIf(400, func(r model.Request) bool { return strings.Contains(string(r.ExtraBody), "thinking") }))
	if outcome(err) != "failure" || !strings.Contains(err.Error(), "extra_body (thinking, user)") {
		t.Errorf("error %v", err)
	}
}

func TestSimplify_KeepsHistoryAfterSingleRejection(t *testing.T) {
	step, status := longStep(), 500
	response, _, err := do(&step, func(request model.Request) (model.Response, error) {
		defer func() { status = 400 }()
		return failsIf(status, func(r model.Request) bool { return history.Size(r.Messages...) > 30_000 })(request)
	})
	if response.Text != "ok" || step.History.Compaction != (journal.Compaction{}) {
		t.Errorf("text %q, compaction %+v, error %v", response.Text, step.History.Compaction, err)
	}
}
