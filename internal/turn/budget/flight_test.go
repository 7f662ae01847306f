package budget

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// stream is a model's response. After its events, the model closes the stream, unless it stalls.
type stream struct {
	events []string
	stalls bool
}

// streams responds to each request with its next element, and with status 503 once none is left.
type streams []stream

func (s *streams) RoundTrip(request *http.Request) (*http.Response, error) {
	if len(*s) == 0 {
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
	}
	next := (*s)[0]
	*s = (*s)[1:]
	body, writer := io.Pipe()
	go func() {
		for _, event := range next.events {
			fmt.Fprintf(writer, "data: %s\n\n", event)
		}
		if next.stalls {
			<-request.Context().Done()
		}
		writer.CloseWithError(request.Context().Err())
	}()
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: body}, nil
}

func clientFor(t *testing.T, api string, options endpoint.Options) (port model.Port) {
	var err error
	switch api {
	case "messages":
		port, err = anthropic.New(options)
	case "responses":
		port, err = openai.NewResponses(options)
	default:
		port, err = openai.New(options)
	}
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func describeCharges(entries []journal.Entry) (charges []string) {
	for _, entry := range entries {
		charged := entry.(journal.ModelCallDiscarded)
		usage := charged.Usage
		text := fmt.Sprintf("%d in, %d cached, %d out, $%.2f", valueOr(usage.Input, 0), valueOr(usage.CacheRead, 0), valueOr(usage.Output, 0), charged.Cost)
		if charged.UsageEstimated {
			text += ", estimated"
		}
		charges = append(charges, text)
	}
	return charges
}

// The request has 400,000 bytes, and each piece of output 40,000. The step is abandoned after a second, unless it has ended.
func TestStep_ChargesWhatAnUnfinishedResponseUsed(t *testing.T) {
	output := strings.Repeat("word", 10_000)
	const (
		start      = `{"type":"message_start","message":{"usage":{"input_tokens":20,"cache_read_input_tokens":100000,"output_tokens":1}}}`
		emptyBlock = `{"type":"content_block_start","index":0,"content_block":{"type":"text","text":""}}`
		overloaded = `{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}`
		cached     = "20 in, 100000 cached, 10000 out, $0.18, estimated"
		uncached   = "100000 in, 0 cached, 10000 out, $0.45, estimated"
	)
	delta := func(kind, field string) string {
		return fmt.Sprintf(`{"type":"content_block_delta","index":0,"delta":{"type":%q,%q:%q}}`, kind, field, output)
	}
	end := func(reason string) string {
		return fmt.Sprintf(`{"type":"message_delta","delta":{"stop_reason":%q},"usage":{"output_tokens":7000}}`, reason)
	}
	text := delta("text_delta", "text")
	arguments := fmt.Sprintf(`{"choices":[{"delta":{"tool_calls":[{"index":0,"id":"c","function":{"name":"save","arguments":%q}}]}}]}`, output[4:])
	repeatedReasoning := fmt.Sprintf(`{"choices":[{"delta":{"reasoning":%q,"reasoning_details":[{"type":"reasoning.text","text":%[1]q}]}}]}`, output)
	for _, test := range []struct {
		name, api string
		cacheTTL  time.Duration
		streams   streams
		want      []string
	}{
		{name: "stopped text", api: "messages", streams: streams{{[]string{start, text}, true}}, want: []string{cached}},
		{name: "stopped before output", api: "messages", streams: streams{{[]string{start}, true}}, want: []string{"20 in, 100000 cached, 1 out, $0.03"}},
		{name: "stopped in silence", streams: streams{{nil, true}}, want: []string{"100000 in, 0 cached, 0 out, $0.30, estimated"}},
		{name: "stopped arguments", streams: streams{{[]string{arguments}, true}}, want: []string{uncached}},
		{name: "broken arguments", streams: streams{{[]string{arguments}, false}}, want: []string{uncached}},
		{name: "broken, and then stopped", streams: streams{{[]string{arguments}, false}, {[]string{arguments}, true}}, want: []string{uncached, uncached}},
		{name: "hidden reasoning in two fields", streams: streams{{[]string{repeatedReasoning}, true}}, want: []string{uncached}},
		{
			name:    "hidden reasoning with a signature",
			api:     "messages",
			streams: streams{{[]string{start, delta("thinking_delta", "thinking"), delta("signature_delta", "signature")}, true}},
			want:    []string{cached},
		},
		{
			name:    "arguments in the Responses API",
			api:     "responses",
			streams: streams{{[]string{fmt.Sprintf(`{"type":"response.function_call_arguments.delta","output_index":0,"delta":%q}`, output)}, true}},
			want:    []string{uncached},
		},
		{
			name:    "unusable response that reports its output",
			api:     "messages",
			streams: streams{{[]string{start, text, end("malformed_tool_use")}, false}},
			want:    []string{"20 in, 100000 cached, 7000 out, $0.14"},
		},
		{
			name:    "stopped after a pause",
			api:     "messages",
			streams: streams{{[]string{start, text, end("pause_turn")}, false}, {[]string{start, text}, true}},
			want:    []string{"20 in, 100000 cached, 7000 out, $0.14", cached},
		},
		{
			name:    "broken, and then complete",
			api:     "messages",
			streams: streams{{[]string{start, text}, false}, {[]string{start, text, end("end_turn")}, false}},
			want:    []string{cached, "20 in, 100000 cached, 7000 out, $0.14"},
		},
		{
			name:    "filtered response counts once",
			streams: streams{{[]string{fmt.Sprintf(`{"choices":[{"delta":{"content":%q}}]}`, output), `{"error":{"code":"content_filter"}}`}, false}},
			want:    []string{uncached},
		},
		{
			name:     "cache write for one hour",
			api:      "messages",
			cacheTTL: time.Hour,
			streams:  streams{{[]string{strings.Replace(start, "cache_read", "cache_creation", 1)}, true}},
			want:     []string{"20 in, 0 cached, 1 out, $0.60"},
		},
		{name: "overloaded before output", api: "messages", streams: streams{{[]string{start, overloaded}, false}}},
		{name: "overloaded after an empty block", api: "messages", streams: streams{{[]string{start, emptyBlock, overloaded}, false}}},
		{
			name: "overloaded after an empty item",
			api:  "responses",
			streams: streams{{[]string{
				`{"type":"response.output_item.added","output_index":0,"item":{"type":"reasoning","id":"rs_1","summary":[]}}`,
				`{"type":"error","code":"server_is_overloaded","message":"Our servers are currently overloaded."}`,
			}, false}},
		},
		{name: "overloaded after output", api: "messages", streams: streams{{[]string{start, text, overloaded}, false}}, want: []string{cached}},
		{
			name:    "broken after an empty block",
			api:     "messages",
			streams: streams{{[]string{start, emptyBlock}, false}},
			want:    []string{"20 in, 100000 cached, 1 out, $0.03"},
		},
		{name: "stopped between rejected attempts"},
	} {
		t.Run(test.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				enforcer := &Enforcer{Budget: func(string) model.Budget { return model.Budget{} }}
				enforcer.SetPrices(map[string]model.Prices{"": {"m": {Input: 3, Output: 15, CacheRead: new(0.3), CacheWrite1h: new(6.0)}}})
				port := clientFor(t, test.api, endpoint.Options{
					BaseURL:  "http://model.test",
					Client:   &http.Client{Transport: &test.streams},
					Backoff:  500 * time.Millisecond,
					CacheTTL: test.cacheTTL,
				})
				step := enforcer.NewStep(port, spec.Limits{}, &journal.State{})
				request := model.Request{
					Model:    "m",
					Messages: []model.Message{{Role: model.RoleUser, Text: strings.Repeat(output, 10)}},
					OnReset:  func() {},
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go step.Generate(ctx, request, func(string) {})
				time.Sleep(time.Second)
				if got := describeCharges(step.Interrupt(nil)); !slices.Equal(got, test.want) {
					t.Errorf("charged %q, want %q", got, test.want)
				}
			})
		})
	}
}

func TestStep_CountsUsageWithoutPricesOrLimits(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		enforcer := &Enforcer{Budget: func(string) model.Budget { return model.Budget{} }}
		enforcer.SetPrices(nil)
		step := enforcer.NewStep(silentPort{}, spec.Limits{}, &journal.State{})
		go step.Generate(t.Context(), model.Request{Model: "m", System: "eight..."}, nil)
		time.Sleep(time.Second)
		if got := describeCharges(step.Interrupt(nil)); !slices.Equal(got, []string{"2 in, 0 cached, 0 out, $0.00, estimated"}) {
			t.Errorf("charged %q", got)
		}
	})
}

func TestStep_EstimatesCompleteResponseOnlyForPriceOrLimit(t *testing.T) {
	estimate := []string{"2 in, 0 cached, 1 out, $0.00, estimated"}
	for _, test := range []struct {
		name   string
		prices model.Prices
		limits spec.Limits
		usage  string
		want   []string
	}{
		{name: "nothing reported"},
		{name: "output reported", usage: `,"usage":{"completion_tokens":9}`, want: []string{"0 in, 0 cached, 9 out, $0.00"}},
		{name: "price", prices: model.Prices{"m": {Input: 3, Output: 15}}, want: estimate},
		{name: "limit", limits: spec.Limits{MaxTokens: 1000}, want: estimate},
	} {
		t.Run(test.name, func(t *testing.T) {
			enforcer := &Enforcer{Budget: func(string) model.Budget { return model.Budget{} }}
			enforcer.SetPrices(map[string]model.Prices{"": test.prices})
			event := `{"choices":[{"delta":{"content":"four"},"finish_reason":"stop"}]` + test.usage + "}"
			transport := &streams{{events: []string{event, "[DONE]"}}}
			port := clientFor(t, "", endpoint.Options{BaseURL: "http://model.test", Client: &http.Client{Transport: transport}})
			step := enforcer.NewStep(port, test.limits, &journal.State{})
			if _, err := step.Generate(t.Context(), model.Request{Model: "m", System: "eight..."}, nil); err != nil {
				t.Fatal(err)
			}
			if got := describeCharges(step.Settle(nil)); !slices.Equal(got, test.want) {
				t.Errorf("charged %q, want %q", got, test.want)
			}
		})
	}
}
