package client_test

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// outage records request bodies and responds with 503. It collects garbage first, so that a retry finds a released
// body gone.
type outage struct {
	bodies  []string
	collect bool
	// discard turns recording off.
	discard bool
}

func (o *outage) RoundTrip(request *http.Request) (*http.Response, error) {
	if o.discard {
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
	}
	body, err := io.ReadAll(request.Body)
	if int64(len(body)) != request.ContentLength {
		return nil, fmt.Errorf("read %d bytes of %d: %w", len(body), request.ContentLength, err)
	}
	if o.bodies = append(o.bodies, string(body)); o.collect {
		runtime.GC()
	}
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, err
}

func forEachAPI(t *testing.T, test func(*testing.T, model.Port, *outage)) {
	for name, connect := range map[string]func(endpoint.Options) (model.Port, error){
		"chat":      func(o endpoint.Options) (model.Port, error) { return openai.New(o) },
		"responses": func(o endpoint.Options) (model.Port, error) { return openai.NewResponses(o) },
		"messages":  func(o endpoint.Options) (model.Port, error) { return anthropic.New(o) },
	} {
		t.Run(name, func(t *testing.T) {
			server := &outage{}
			port, err := connect(endpoint.Options{BaseURL: "http://model.test", Client: &http.Client{Transport: server}, Backoff: time.Nanosecond})
			if err != nil {
				t.Fatal(err)
			}
			test(t, port, server)
		})
	}
}

func TestMemo_DoesNotChangeRequests(t *testing.T) {
	forEachAPI(t, func(t *testing.T, port model.Port, server *outage) {
		var memo provider.Memo
		request := model.Request{Model: "claude-opus-5", System: "Help.", Attempts: 1}
		add := func(message model.Message) {
			request.Messages, server.bodies = append(request.Messages, message), nil
			for _, extras := range []provider.Extras{{}, {Memo: &memo}} {
				_, _ = port.Generate(t.Context(), withExtras(request, extras), nil)
			}
			if len(server.bodies) != 2 || server.bodies[0] != server.bodies[1] {
				t.Fatalf("the requests without and with a Memo are:\n%s", strings.Join(server.bodies, "\n"))
			}
		}
		for i := range 24 {
			switch i {
			case 6:
				request.Messages[2].Text = "compacted"
			case 9:
				request.Model, request.System = "gpt-5", ""
			case 12:
				request.Messages = request.Messages[:3]
			case 20:
				add(model.Message{Role: model.RoleUser, Parts: []model.Part{{Type: model.PartFile, MediaType: "application/pdf", Data: []byte("%PDF-1")}}})
			}
			id := fmt.Sprint("call_", i)
			add(model.Message{Role: model.RoleUser, Text: []string{"a <question>", " ", "\"é\"\n"}[i%3]})
			add(model.Message{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: id, Name: "find", Arguments: `{"a": 1}`}}})
			add(model.Message{Role: model.RoleTool, CallID: id, Text: "result of " + id})
			add(model.Message{Role: model.RoleAssistant, Text: []string{"done", ""}[i%2]})
		}
		if size := memo.Size(); size < int64(len(server.bodies[0])/2) {
			t.Errorf("the Memo holds %d bytes of a request of %d", size, len(server.bodies[0]))
		}
	})
}

func TestClient_RetriesWithReleasedBody(t *testing.T) {
	forEachAPI(t, func(t *testing.T, port model.Port, server *outage) {
		server.collect = true
		text := strings.Repeat("long ", 20_000)
		_, _ = port.Generate(t.Context(), model.Request{Model: "m", Attempts: 2, Messages: []model.Message{{Role: model.RoleUser, Text: text}}}, nil)
		if len(server.bodies) != 2 || server.bodies[0] != server.bodies[1] || !strings.Contains(server.bodies[1], text) {
			t.Errorf("got %d requests, want 2 equal ones with the text", len(server.bodies))
		}
	})
}

// A Run passes its own history, so a client must neither change it nor, for a turn's cost to stay level, copy it.
func TestClient_NeitherCopiesNorChangesMessages(t *testing.T) {
	forEachAPI(t, func(t *testing.T, port model.Port, server *outage) {
		request := model.Request{Model: "m", System: "Help.", Attempts: 1}
		for i := range 4000 {
			request.Messages = append(request.Messages, model.Message{Role: []model.Role{model.RoleUser, model.RoleAssistant}[i%2], Text: "a"})
		}
		provider.SetExtras(&request, provider.Extras{Memo: &provider.Memo{}})
		_, _ = port.Generate(t.Context(), request, nil)
		server.discard = true
		least := uint64(math.MaxUint64) // other goroutines can only add to the count
		for range 5 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _ = port.Generate(t.Context(), request, nil)
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		if list := uint64(len(request.Messages)) * uint64(reflect.TypeFor[model.Message]().Size()); least > list/2 {
			t.Errorf("a repeated request allocated %d bytes; its list of messages has %d", least, list)
		}

		irregular := func() []model.Message {
			return []model.Message{
				{Role: model.RoleUser, Text: " "},
				{Role: model.RoleAssistant},
				{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "1", Name: "f"}, {ID: "2", Name: "f"}}},
				{Role: model.RoleTool, CallID: "2", Parts: []model.Part{{Type: model.PartImage, MediaType: "image/x", Data: []byte("?")}}},
				{Role: model.RoleTool, CallID: "1"},
			}
		}
		request.Messages = irregular()
		if _, _ = port.Generate(t.Context(), request, nil); !reflect.DeepEqual(request.Messages, irregular()) {
			t.Errorf("the messages were changed to %+v", request.Messages)
		}
	})
}
