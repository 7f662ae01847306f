package anthropic_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var question = model.Request{Model: "m-1", Messages: []model.Message{{Role: model.RoleUser, Text: "hello"}}}

// port returns a client of a mock endpoint, with negligible backoff.
func port(t testing.TB, played *mcptest.Model, change ...func(*anthropic.Options)) *anthropic.Model {
	t.Helper()
	options := anthropic.Options{
		BaseURL: played.AnthropicURL(), Client: &http.Client{Transport: nettest.Transport(t)}, Backoff: time.Millisecond,
	}
	for _, each := range change {
		each(&options)
	}
	m, err := anthropic.New(options)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func withKey(value string) func(*anthropic.Options) {
	return func(o *anthropic.Options) {
		o.Key = func(context.Context) (secret.Text, error) { return secret.NewText(value), nil }
	}
}

// streams responds with these events, without event names: the type in the data suffices.
func streams(events ...string) mcptest.ModelAnswer {
	return mcptest.ModelEvents("data: " + strings.Join(events, "\n\ndata: ") + "\n\n")
}

const (
	begun   = `{"type":"message_start","message":{"id":"msg_1","content":[],"usage":{"input_tokens":3,"output_tokens":1}}}`
	stopped = `{"type":"message_stop"}`
)

func stopEvent(reason string) string {
	return `{"type":"message_delta","delta":{"stop_reason":"` + reason + `"},"usage":{"output_tokens":7}}`
}

func textDelta(piece string) string {
	return `{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"` + piece + `"}}`
}

func wantFailure(t testing.TB, err error, kind failure.Kind, words ...string) {
	t.Helper()
	if err == nil || failure.KindOf(err) != kind {
		t.Fatalf("got %v (%s), want %s", err, failure.KindOf(err), kind)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the message %q lacks %q", err, word)
		}
	}
}
