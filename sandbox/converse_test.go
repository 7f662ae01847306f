package sandbox_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/sandbox"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// interpreter plays the interpreter's side of the protocol and returns the result of ConverseWithFiles.
func interpreter(t *testing.T, ask func(sandbox.Call), play func(send func(string), receive func() map[string]any)) (sandbox.Result, error) {
	t.Helper()
	ours, theirs := net.Pipe()
	played := make(chan struct{})
	go func() {
		defer close(played)
		defer theirs.Close()
		lines := bufio.NewReader(theirs)
		play(func(line string) { _, _ = theirs.Write([]byte(line + "\n")) }, func() map[string]any {
			line, _ := lines.ReadBytes('\n')
			var frame map[string]any
			_ = json.Unmarshal(line, &frame)
			return frame
		})
	}()
	program := sandbox.Program{Code: "code", Bindings: []string{"a__b"}}
	result, err := sandbox.ConverseWithFiles(t.Context(), ours, program, sandbox.Limits{}.WithDefaults(), ask)
	<-played
	return result, err
}

func TestConverse_DeliversResultsOutOfOrder(t *testing.T) {
	asked := make(chan sandbox.Call, 2)
	result, err := interpreter(t, func(call sandbox.Call) { asked <- call }, func(send func(string), receive func() map[string]any) {
		send(`{"ready":true}`)
		if got := receive(); got["code"] != "code" || len(got["bindings"].([]any)) != 1 {
			t.Errorf("received %v", got)
		}
		send(`{"call":1,"name":"a__b","arguments":{"q":1}}`)
		send(`{"call":2,"name":"a__b","arguments":{}}`)
		first, second := <-asked, <-asked
		second.Answer(sandbox.Answer{Text: "two"})
		second.Answer(sandbox.Answer{Text: "two again"})
		if got := receive(); got["answer"] != 2.0 || got["text"] != "two" {
			t.Errorf("received %v", got)
		}
		first.Answer(sandbox.Answer{Kind: "Busy", Text: "not now"})
		if got := receive(); got["answer"] != 1.0 || got["kind"] != "Busy" || got["text"] != "not now" {
			t.Errorf("received %v", got)
		}
		send(`{"end":{"value":{"x":1}}}`)
	})
	if err != nil || !result.OK() || string(result.Value) != `{"x":1}` {
		t.Errorf("%+v, %v", result, err)
	}
}

func TestConverse_ReportsInterpreterExit(t *testing.T) {
	_, err := interpreter(t, nil, func(func(string), func() map[string]any) {})
	if _, absent := errors.AsType[*sandbox.Absent](err); !absent {
		t.Error(err)
	}
	_, err = interpreter(t, nil, func(send func(string), receive func() map[string]any) { send(`{"ready":true}`); receive() })
	if _, gone := errors.AsType[*sandbox.Gone](err); !gone {
		t.Error(err)
	}
	_, err = interpreter(t, nil, func(send func(string), receive func() map[string]any) { send(`{"end":{}}`) })
	if _, absent := errors.AsType[*sandbox.Absent](err); !absent {
		t.Error(err)
	}
}

// An interpreter that never reads its results must not block the host.
func TestConverse_DoesNotBlockOnUnreadResults(t *testing.T) {
	result, err := interpreter(t, func(call sandbox.Call) { call.Answer(sandbox.Answer{Text: strings.Repeat("x", 1<<20)}) },
		func(send func(string), receive func() map[string]any) {
			send(`{"ready":true}`)
			receive()
			for n := range 3 {
				line, _ := json.Marshal(map[string]any{"call": n + 1, "name": "a", "arguments": map[string]any{}})
				send(string(line))
			}
			send(`{"end":{}}`)
		})
	if err != nil || !result.OK() {
		t.Errorf("%+v, %v", result, err)
	}
}
