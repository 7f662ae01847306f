//testenv:race

package servers_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// cardFor returns an agent card with one JSON-RPC interface.
func cardFor(url string) string {
	return fmt.Sprintf(`{"name":"n","supportedInterfaces":[{"url":%q,"protocolBinding":"JSONRPC","protocolVersion":"1.0","tenant":"eu"}]}`, url)
}

// scriptedPeer serves a card at its origin, and responds to each JSON-RPC request with what respond returns for it:
// the response's last member, or "" to drop the connection.
func scriptedPeer(t *testing.T, respond func(request gjson.Result) string) spec.Peer {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := gjson.Parse(bodyOf(r))
		switch {
		case r.URL.Path == "/.well-known/agent-card.json":
			_, _ = w.Write([]byte(cardFor("http://" + r.Host + "/rpc")))
		case r.URL.Path != "/rpc" || r.Header.Get("A2A-Version") != "1.0" || request.Get("params.tenant").Str != "eu":
			http.NotFound(w, r)
		default:
			member := respond(request)
			if member == "" {
				panic(http.ErrAbortHandler)
			}
			_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%d,%s}`, request.Get("id").Int(), member)
		}
	}))
	t.Cleanup(server.Close)
	return spec.Peer{Name: "scripted", URL: server.URL}
}

const submitted = `"result":{"task":{"id":"t","status":{"state":"TASK_STATE_SUBMITTED"}}}`

func TestBadPeer_FailsOnlyItsOwnCall(t *testing.T) {
	t.Parallel()
	good, runtime := newAgent(t, a2a.TransportProtocolJSONRPC), harness.Start(t, peerOptions(harness.NewStore(t)))
	check(t, runtime.SetMaxResponseBytes(4096))
	for want, c := range map[string]struct {
		sent, polled string
		outcome      journal.Outcome
	}{
		"closed the connection":        {"", "", journal.OutcomeUnknown},
		"invalid JSON":                 {`"result":{"message":{"parts":[{"data":tru}]}}`, "", journal.OutcomeUnknown},
		"neither a task nor a message": {`"result":{"task":7}`, "", journal.OutcomeUnknown},
		"without a valid ID":           {`"result":{"task":{}}`, "", journal.OutcomeUnknown},
		"more than the 4096 bytes":     {`"result":"` + strings.Repeat("x", 5000) + `"`, "", journal.OutcomeUnknown},
		"text is not supported":        {`"error":{"code":-32005,"message":"text is not supported"}`, "", journal.OutcomeError},
		"rejected the task":            {`"result":{"task":{"id":"t","status":{"state":"TASK_STATE_REJECTED"}}}`, "", journal.OutcomeError},
		"no such task":                 {submitted, `"error":{"code":-32001,"message":"no such task"}`, journal.OutcomeUnknown},
		"unknown status":               {submitted, `"result":{"id":"t","status":{"state":"completed"}}`, journal.OutcomeUnknown},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			var messages atomic.Int32
			bad := scriptedPeer(t, func(request gjson.Result) string {
				if request.Get("method").Str != "SendMessage" {
					return c.polled
				}
				messages.Add(1)
				return c.sent
			})
			run, err := runtime.Start(t.Context(), harness.Acme, withPeers(t, bad, good.Peer), "echo fine")
			check(t, err)
			got := harness.Follow(t, run)
			if got.End.State != journal.StateCompleted || len(got.Finished) != 2 || messages.Load() != 1 {
				t.Fatalf("after %d messages: %+v", messages.Load(), got)
			}
			for _, call := range got.Finished {
				if call.Name == "research__ask" && call.Result != "echo fine" || call.Name != "research__ask" && (call.Outcome != c.outcome || !strings.Contains(call.Result, want)) {
					t.Errorf("%s: %s %q", call.Name, call.Outcome, call.Result)
				}
			}
		})
	}
}

func TestAnswer_IsNotRepeatedAfterLostResponse(t *testing.T) {
	t.Parallel()
	var answerID atomic.Value
	var answers, laterPolls atomic.Int32
	peer := scriptedPeer(t, func(request gjson.Result) string {
		const asking = `"result":{"id":"t","status":{"state":"TASK_STATE_INPUT_REQUIRED"},"history":[{"messageId":"%v"}]}`
		switch message := request.Get("params.message"); {
		case message.Get("taskId").Exists():
			answers.Add(1)
			answerID.Store(message.Get("messageId").Str)
			return ""
		case message.Exists():
			return submitted
		case answers.Load() > 0 && laterPolls.Add(1) > 1:
			return `"result":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"},"history":[{"role":"ROLE_AGENT","parts":[{"text":"booked"}]}]}`
		default:
			return fmt.Sprintf(asking, answerID.Load())
		}
	})
	runtime := harness.Start(t, peerOptions(harness.NewStore(t)))
	expect(t, peerAnswer(t, runtime, peerStart(t, runtime, peer, "book"), "needs more information", `{"answer":"yes"}`), journal.OutcomeOK, "booked")
	if answers.Load() != 1 {
		t.Errorf("the answer was sent %d times", answers.Load())
	}
}

func TestCard_IsFoundForEachFormOfURL(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, peerOptions(nil))
	peer := scriptedPeer(t, func(gjson.Result) string { return `"result":{"message":{"parts":[{"data":9007199254740993}]}}` })
	for _, path := range []string{"", "/", "/.well-known/agent-card.json", "/rpc"} {
		expect(t, peerStart(t, runtime, spec.Peer{Name: "p", URL: peer.URL + path}, "count"), journal.OutcomeOK, "9007199254740993")
	}
	tools, err := runtime.Tools(t.Context(), harness.Acme, withPeers(t, spec.Peer{Name: "p", URL: peer.URL + "/mistyped"}))
	if check(t, err); !strings.Contains(tools.Servers[0].Reason, "404 Not Found for its agent card, /mistyped/.well-known/agent-card.json") {
		t.Errorf("got %+v", tools.Servers)
	}
}

func TestCard_IsRejectedIfUnusable(t *testing.T) {
	t.Parallel()
	other, runtime := newAgent(t, a2a.TransportProtocolJSONRPC), harness.Start(t, peerOptions(nil))
	for card, want := range map[string]string{
		cardFor(other.origin + "/api"): "which is not the peer's origin",
		cardFor("/api"):                "not absolute",
		`{"url":"x","protocolVersion":"0.3.0","preferredTransport":"GRPC"}`: "lists no JSONRPC or HTTP+JSON interface for A2A 1.0 or 0.3",
		`{"url":"` + other.origin + `/api","protocolVersion":"0.3.0"}`:      "which is not the peer's origin",
		`[]`:     "is not a JSON object",
		`<html>`: "invalid JSON",
	} {
		a := newAgent(t, a2a.TransportProtocolJSONRPC, func(w http.ResponseWriter, _ *http.Request) bool {
			_, _ = w.Write([]byte(card))
			return true
		})
		if end := harness.Follow(t, peerStart(t, runtime, a.Peer, "echo")).End; end.Error == nil || !strings.Contains(end.Error.Message, want) {
			t.Errorf("%s: got %+v", card, end.Error)
		}
	}
	if requests := other.seen("request"); len(requests) > 0 {
		t.Errorf("the other origin received %d requests", len(requests))
	}
}

func TestAnswer_RejectedByFinishedTaskKeepsResult(t *testing.T) {
	t.Parallel()
	var finished atomic.Bool
	peer := scriptedPeer(t, func(request gjson.Result) string {
		switch message := request.Get("params.message"); {
		case message.Get("taskId").Exists():
			finished.Store(true)
			return `"error":{"code":-32004,"message":"the task has finished"}`
		case message.Exists():
			return submitted
		case finished.Load():
			return `"result":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[{"parts":[{"text":"booked"}]}]}`
		default:
			return `"result":{"id":"t","status":{"state":"TASK_STATE_INPUT_REQUIRED"}}`
		}
	})
	runtime := harness.Start(t, peerOptions(harness.NewStore(t)))
	expect(t, peerAnswer(t, runtime, peerStart(t, runtime, peer, "book"), "", `{"answer":"yes"}`), journal.OutcomeOK, "booked")
}
