package bench_test

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
)

// streamProtocol is one way to send the job's first message, and to read its text.
type streamProtocol struct {
	name, path string
	// body has the placeholders THREAD and INPUT.
	body string
	// delta is the gjson path of the text in an event, and completed appears in one of the last events.
	delta, completed string
}

// streamProtocols starts with the API's own.
var streamProtocols = []streamProtocol{
	{
		name:      "`/v1/runs`",
		path:      "/v1/runs",
		body:      `{"spec":"dev","input":"INPUT","stream":true}`,
		delta:     `[@this].#(type=="text_delta").text`,
		completed: `"state":"completed"`,
	},
	{
		name:      "OpenAI",
		path:      "/v1/chat/completions",
		body:      `{"model":"dev","stream":true,"messages":[{"role":"user","content":"INPUT"}]}`,
		delta:     "choices.0.delta.content",
		completed: `"finish_reason":"stop"`,
	},
	{
		name:      "AI SDK",
		path:      "/v1/specs/dev/ai-sdk",
		body:      `{"id":"THREAD","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":"INPUT"}]}]}`,
		delta:     `[@this].#(type=="text-delta").delta`,
		completed: `"finishReason":"stop"`,
	},
	{
		name:      "AG-UI",
		path:      "/v1/specs/dev/ag-ui",
		body:      `{"threadId":"THREAD","runId":"THREAD","messages":[{"id":"m","role":"user","content":"INPUT"}]}`,
		delta:     `[@this].#(type=="TEXT_MESSAGE_CONTENT").delta`,
		completed: `"type":"success"`,
	},
	{
		name: "A2A",
		path: "/a2a/dev",
		body: `{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage",` +
			`"params":{"message":{"messageId":"THREAD","contextId":"THREAD","role":"ROLE_USER","parts":[{"text":"INPUT"}]}}}`,
		delta:     "result.artifactUpdate.artifact.parts.0.text",
		completed: "TASK_STATE_COMPLETED",
	},
}

// measureProtocolCPU returns the row about the CPU time of the job's first message through each protocol.
func measureProtocolCPU(t *testing.T, psych contestant) []row {
	meter := pgcost.Start(t)
	database := &databaseServer{postmaster: meter.Number(selectPostmaster)}
	s := psych.on(t, meter.URL, newJobPeers(t))
	chats := sized(2, 20)
	interval := sized(0, deltaInterval)
	load := func(p streamProtocol, period time.Duration) {
		concurrently(t, chats, 1, func(ctx context.Context) error {
			time.Sleep(rand.N(period + 1))
			return p.send(ctx, s.server.Load(), jobStep{chat: int(s.chats.Add(1))})
		})
	}
	var sides []func() []float64
	for _, p := range streamProtocols {
		load(p, 0) // warm-up
		sides = append(sides, func() []float64 {
			before := s.cpu() + database.cpu(t)
			load(p, 20*interval)
			return []float64{(s.cpu() + database.cpu(t) - before).Seconds() * 1000 / float64(chats)}
		})
	}
	s.peers.pace(func(jobStep, int) { time.Sleep(interval) })
	medians := effort{rounds: sized(1, 3)}.alternateAll(sides...)
	var highest float64
	var details []string
	for i, p := range streamProtocols {
		details = append(details, fmt.Sprintf("%s: %.1f ms", p.name, medians[i][0]))
		if i > 0 {
			highest = max(highest, medians[i][0])
		}
	}
	measure := "CPU of a first message through a chat protocol or A2A, against `/v1/runs`"
	return []row{atMost(measure, highest/medians[0][0], 1.4, times).with("%s", strings.Join(details, "<br>"))}
}

// send sends the first message of a chat, and checks that each response of the model is streamed.
func (p streamProtocol) send(ctx context.Context, to *hop, step jobStep) error {
	body := strings.NewReplacer("THREAD", fmt.Sprint("chat-", step.chat), "INPUT", step.input()).Replace(p.body)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.origin+p.path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + to.token}, "Content-Type": {"application/json"}}
	response, err := to.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var streamed strings.Builder
	completed := false
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if event, isData := strings.CutPrefix(lines.Text(), "data: "); isData {
			streamed.WriteString(gjson.Get(event, p.delta).Str)
			completed = completed || strings.Contains(event, p.completed)
		}
	}
	for ; step.turn <= step.last().turn; step.turn++ {
		if !completed || !strings.Contains(streamed.String(), step.text()) {
			return fmt.Errorf("%s: %s, completed: %v; %+v is not in %q", p.name, response.Status, completed, step, streamed.String())
		}
	}
	return nil
}
