package clients_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runmeta"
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
		label := first.start.Metadata[runmeta.BodyKey]
		if first.id != aborted || label == "" || call.received > retried {
			continue
		}
		for _, run := range l.runs {
			if run.root != first && run.start.Metadata[runmeta.BodyKey] == label {
				l.fail("an SDK's retry started a second Run after %s", call)
			}
		}
	}
}

// withoutKeptAttempt removes one copy of id from messages, if an SDK's retry of that message could not replace its first
// attempt. The thread then has two messages with one ID, and an edit replaces only one. The caller holds the lock.
func (l *walkLog) withoutKeptAttempt(messages []string, id string) []string {
	var attempts []*walkRun
	for _, run := range l.runs {
		if run.root == run && run.start.Metadata[runmeta.BodyKey] != "" && messageID(run.start.Input) == id {
			attempts = append(attempts, run)
		}
	}
	slices.SortFunc(attempts, func(a, b *walkRun) int { return cmp.Compare(a.started, b.started) })
	at := slices.Index(messages, id)
	if at < 0 || len(attempts) < 2 || !l.holdsOtherMessages(attempts[0], attempts[1]) {
		return messages
	}
	return slices.Delete(slices.Clone(messages), at, at+1)
}

// holdsOtherMessages reports whether replacing first with retry would have dropped other input from the history.
func (l *walkLog) holdsOtherMessages(first, retry *walkRun) bool {
	for _, run := range l.runs {
		isBetween := run.started > first.started && run.started < retry.started
		if isBetween && run.root == run && run.start.Scope == first.start.Scope {
			return true
		}
	}
	wasSteered := len(first.messages) > 1
	followed := l.runs[first.start.Follows]
	return wasSteered || first.resumed || (followed != nil && followed.deleting < retry.started)
}
