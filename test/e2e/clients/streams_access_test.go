package clients_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// lockstepModel writes each word once the client has received the one before, so that no two share a write.
type lockstepModel struct {
	words    int
	received chan struct{}
}

func (m lockstepModel) Generate(ctx context.Context, _ model.Request, onText func(string)) (model.Response, error) {
	for range m.words {
		onText("teapot.")
		select {
		case <-m.received:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	return model.Response{Text: strings.Repeat("teapot.", m.words)}, nil
}

type countingAuthenticator struct{ calls atomic.Int64 }

func (c *countingAuthenticator) Authenticate(ctx context.Context, token string) (access.Caller, error) {
	c.calls.Add(1)
	return chatCallers.Authenticate(ctx, token)
}

func TestStreams_DeltasReuseTheAccessCheck(t *testing.T) {
	for path, body := range map[string]string{
		"/v1/runs":             `{"spec":"support","input":"hi","stream":true}`,
		"/v1/chat/completions": fmt.Sprintf(chatProtocols[completions], "hi", "", ""),
		"/a2a/support":         `{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage","params":{"message":{"messageId":"1","role":"ROLE_USER","parts":[{"text":"hi"}]}}}`,
	} {
		t.Run(path, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) { expectFewAccessChecks(t, path, body) })
		})
	}
}

// expectFewAccessChecks counts the access checks during the deltas of one stream.
func expectFewAccessChecks(t testing.TB, path, body string) {
	writer := lockstepModel{words: 20, received: make(chan struct{}, 1)}
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(writer)})
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
	check(t, err)
	var tokens countingAuthenticator
	server := nettest.NewServer(t, httpapi.New(httpapi.Options{
		Runtime: runtime,
		Access:  &tokens,
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"support": version} },
	}))
	defer server.Close()

	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+path, strings.NewReader(body))
	check(t, err)
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	start := time.Now()
	response, err := nettest.Transport(t).RoundTrip(request)
	check(t, err)
	defer response.Body.Close()
	var checks []int64 // the total at each delta
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if len(checks) < writer.words && strings.Contains(lines.Text(), "teapot.") {
			checks = append(checks, tokens.calls.Load())
			writer.received <- struct{}{}
		}
	}
	if len(checks) != writer.words {
		t.Fatalf("%s with %d deltas", response.Status, len(checks))
	}
	// A stream may check once per 100 ms for its deltas and once per second besides.
	elapsed := time.Since(start)
	limit := int64(2 + elapsed/(100*time.Millisecond) + elapsed/time.Second)
	if got := checks[len(checks)-1] - checks[0]; got > limit {
		t.Errorf("%d deltas took %d checks in %v", len(checks), got, elapsed)
	}
}
