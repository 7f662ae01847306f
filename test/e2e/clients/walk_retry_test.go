package clients_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/bodylabel"
	"github.com/psych-systems/psych-go/journal"
)

// sdkRetry requests an unstreamed completion as OpenAI's SDKs do, and retries it once if it times out.
func (s takenStep) sdkRetry() {
	if s.attemptCompletion(0) {
		return
	}
	s.world.settle()
	before := s.world.now()
	s.attemptCompletion(1)
	for _, run := range s.runs() {
		if run.Get("input_preview").Str == s.text() && run.Get("status").Str == string(journal.StateAborted) {
			s.world.checkNotRepeated(run.Get("run_id").Str, before)
		}
	}
}

// attemptCompletion reports whether the attempt got a response in time.
func (s takenStep) attemptCompletion(retries int) bool {
	ctx, cancel := context.WithTimeout(s.world.t.Context(), time.Second)
	defer cancel()
	body := fmt.Sprintf(`{"model":"agent","messages":[{"role":"user","content":%q}]}`, s.text())
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.world.process.Load().url+"/v1/chat/completions", strings.NewReader(body))
	request.Header = http.Header{
		"Authorization": {"Bearer ann"},
		"Content-Type":  {"application/json"},
		"Psych-Thread":  {"t"},
		retryCount:      {fmt.Sprint(retries)},
	}
	response, err := s.world.client.Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return true
}

// checkNotRepeated checks that a retry, which was sent at a tick, started no Run if an aborted one had made a refund.
func (l *walkLog) checkNotRepeated(aborted string, retried tick) {
	defer l.lock()()
	for _, call := range l.calls {
		first := call.run.root
		label := first.start.Metadata[bodylabel.Key]
		if first.id != aborted || label == "" || call.received > retried {
			continue
		}
		for _, run := range l.runs {
			if run.root != first && run.start.Metadata[bodylabel.Key] == label {
				l.fail("an SDK's retry started a second Run after %s", call)
			}
		}
	}
}
