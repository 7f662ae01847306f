package policy_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// serve makes the node execute the Runs that its API admits.
func (n *node) serve() *node {
	var serving sync.WaitGroup
	serving.Go(func() { _ = n.runtime.Serve(n.t.Context()) })
	n.t.Cleanup(serving.Wait)
	return n
}

// chatRoute describes how a chat protocol sends the first message of the thread "t".
type chatRoute struct{ path, format string }

var (
	viaOpenAI = chatRoute{"/v1/chat/completions", `{"model":"agent","messages":[{"role":"user","content":%q}%s]%s}`}
	viaAGUI   = chatRoute{"/v1/specs/agent/ag-ui", `{"threadId":"t","runId":"r","messages":[{"id":"m","role":"user","content":%q}%s]%s}`}
	viaAISDK  = chatRoute{"/v1/specs/agent/ai-sdk", `{"id":"t","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":%q}]}%s]%s}`}
)

// chat sends a user's message, followed by further messages and fields. It may be called on any goroutine.
func (n *node) chat(route chatRoute, text, messages, fields string) response {
	got := n.post("ann", route.path, fmt.Sprintf(route.format, text, messages, fields), "Psych-Thread", "t", "Psych-History", "full")
	wasCancelled := got.status == http.StatusConflict && strings.Contains(got.body, "the run was cancelled")
	if got.status != http.StatusOK && !wasCancelled {
		n.t.Errorf("%s returned %d %s", route.path, got.status, got.body)
	}
	return got
}

// The user changes a refund's order while that refund is in flight. If the new branch inherited it as unknown, the other
// order's refund would be held.
func TestEdit_WaitsForTheOutcomeOfAStoppedWrite(t *testing.T) {
	type send func(n *node, s *till, input, replaced string)
	inChat := func(route chatRoute) send {
		return func(n *node, _ *till, input, _ string) { n.chat(route, input, "", "") }
	}
	inGo := func(n *node, s *till, input, replaced string) {
		var options []psych.StartOption
		if replaced != "" {
			options = append(options, psych.Replacing(replaced))
		}
		if _, err := n.runtime.As(harness.Acme).Send(n.t.Context(), replaced, s.version, input, options...); err != nil {
			n.t.Error(err)
		}
	}
	overHTTP := func(n *node, _ *till, input, replaced string) {
		path := "/v1/runs"
		body := fmt.Sprintf(`{"spec":"agent","input":%q}`, input)
		if replaced != "" {
			path = "/v1/conversations/" + replaced + "/messages"
			body = fmt.Sprintf(`{"input":%q,"replaces":%q}`, input, replaced)
		}
		if got := n.post("ann", path, body); got.status/100 != 2 {
			n.t.Errorf("%s returned %d %s", path, got.status, got.body)
		}
	}
	// In OpenAI's protocol, an edit of the first message starts another conversation. So this chat starts with a greeting.
	afterGreeting := func(n *node, _ *till, input, replaced string) {
		if replaced == "" {
			n.chat(viaOpenAI, "Hello", "", "")
		}
		n.chat(viaOpenAI, "Hello", fmt.Sprintf(`,{"role":"assistant","content":"done"},{"role":"user","content":%q}`, input), "")
	}
	paths := map[string]send{"Go": inGo, "HTTP": overHTTP, "OpenAI": afterGreeting, "AG-UI": inChat(viaAGUI), "AI SDK": inChat(viaAISDK)}
	for path, send := range paths {
		for name, test := range map[string]struct {
			call       string
			stopsFirst bool
		}{
			"an edit":              {refundOf(7), false},
			"an edit after Stop":   {refundOf(7), true},
			"a sub-agent's refund": {viaHelper(refundOf(7)), false},
		} {
			t.Run(path+"/"+name, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					s := newTill(t, false).declareWrites()
					s.server.On(mcptest.CallOf("refund"), mcptest.Delay(3*time.Second).Once())
					n := s.start(psych.Options{Store: harness.NewStore(t)}).serve()
					var first sync.WaitGroup
					defer first.Wait()
					first.Go(func() { send(n, s, inTurns(test.call), "") })
					time.Sleep(time.Second)
					replaced := n.newestRoot()
					if test.stopsFirst {
						check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), replaced))
					}
					send(n, s, inTurns(refundOf(8)), replaced)
					time.Sleep(10 * time.Second)
					n.wantNoUnknown(n.newestRoot())
					s.wantRefunds(7, 8)
				})
			})
		}
	}
}

func (n *node) newestRoot() string {
	return must(n.runtime.Runs().Search(n.t.Context(), journal.Filter{Kind: journal.KindAgent}))(n.t)[0].RunID
}

func (n *node) wantNoUnknown(id string) {
	n.t.Helper()
	if unknown := only[journal.RunStarted](n, id).Unknown; len(unknown) > 0 {
		n.t.Errorf("the new branch has inherited the unknown outcomes %+v", unknown)
	}
}

// A follow-up to an earlier Run starts a branch too, but cancels nothing. It must not wait for a Run that continues.
func TestBranch_WaitsOnlyForAStoppedWrite(t *testing.T) {
	for _, isStopped := range []bool{true, false} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false).declareWrites()
			s.server.On(mcptest.CallOf("refund"), mcptest.Delay(3*time.Second).Once())
			n := s.start(psych.Options{Store: harness.NewStore(t)})
			first := n.run(s.version, "Hello")
			other := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(7)), psych.Following(first)))(t)
			time.Sleep(time.Second)
			if isStopped {
				check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), other.ID()))
			}
			sentAt := time.Now()
			branch := n.run(s.version, "Hello again", psych.Following(first))
			if isStopped {
				n.wantNoUnknown(branch)
			} else if took := time.Since(sentAt); took > time.Second {
				t.Errorf("the branch has waited %v", took)
			}
			_, _ = other.Wait(t.Context()) // it may have been aborted
		})
	}
}
