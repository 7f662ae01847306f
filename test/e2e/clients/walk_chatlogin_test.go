package clients_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// logInForOneChat lets bob send the same request in three chats, to an agent that needs a login. He then logs in from the
// link of one, which must be the only one to continue.
func (s takenStep) logInForOneChat() {
	w := s.world
	if !w.wiki.browsing.TryLock() {
		return
	}
	defer w.wiki.browsing.Unlock()
	w.wiki.logins.Add(1)
	process := w.process.Load()
	bob := walkCallers["bob"].Scope
	if _, err := process.runtime.Disconnect(w.t.Context(), bob, w.wiki.server.URL()); err != nil {
		return // the process may crash
	}
	var waiting []string
	for chat := range 3 {
		run := s.askReader(process, fmt.Sprintf("reader%d-%d", s.n, chat))
		if run == "" {
			return
		}
		waiting = append(waiting, run)
	}
	linked := waiting[s.back%len(waiting)]
	const route = "POST /v1/specs/reader/servers/wiki/"
	started := w.do("bob", route+"authorize", fmt.Sprintf(`{"connect_for":[%q]}`, linked))
	if started.Get("page").Str == "" {
		return
	}
	query, err := consentAt(w.t.Context(), w.client.Transport, started.Get("page").Str)
	check(w.t, err)
	got := w.do("bob", route+"authorized", fmt.Sprintf(`{"proof":%s,"query":%q,"connect_for":[%q]}`, started.Get("proof").Raw, query, linked))
	var resumed []string
	for _, run := range got.Get("resumed").Array() {
		if slices.Contains(waiting, run.Str) {
			resumed = append(resumed, run.Str)
		}
	}
	if !slices.Equal(resumed, []string{linked}) && !process.crashed.Load() {
		w.report("a login for %s has resumed %v", linked, resumed)
	}
}

// askReader sends bob's request in a new chat. It returns the Run if the response is the notice of a login, and else "".
func (s takenStep) askReader(process *walkProcess, thread string) string {
	text := fmt.Sprintf("bob%d chat", s.n)
	path := "/v1/specs/reader/" + s.via
	var body string
	switch s.via {
	case "ai-sdk":
		body = fmt.Sprintf(`{"id":%q,"messages":[%s]}`, thread, s.userMessage("m", text))
	case "ag-ui":
		body = fmt.Sprintf(`{"threadId":%q,"runId":"r","messages":[%s]}`, thread, s.userMessage("m", text))
	default:
		path = "/v1/chat/completions"
		body = fmt.Sprintf(`{"model":"reader","messages":[{"role":"user","content":%q}]}`, text)
	}
	request, _ := http.NewRequestWithContext(s.world.t.Context(), http.MethodPost, process.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer bob"}, "Content-Type": {"application/json"}}
	response, err := s.world.client.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	content, _ := io.ReadAll(response.Body) // the process may crash
	if strings.Contains(string(content), "OAuth consent") {
		return response.Header.Get("Psych-Run")
	}
	if !process.crashed.Load() {
		s.world.report("a request without a login returned %d %s", response.StatusCode, content)
	}
	return ""
}
