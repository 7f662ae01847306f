package clients_test

import (
	"fmt"
)

// connectOnCard presses Connect on the card of a Run that asks for the wiki.
func (s takenStep) connectOnCard() {
	if run, wait := s.waitOf("authorization"); wait.Exists() {
		s.connectFor(fmt.Sprintf("[%q]", run.run))
	}
}

// connectInDialog connects the wiki in the console's dialog, which resumes no Run.
func (s takenStep) connectInDialog() { s.connectFor("[]") }

// connectAndRepeat sends a message from a chat client. If that gets the notice of a login, ann connects the wiki in the
// dialog, and the client repeats its request.
func (s takenStep) connectAndRepeat() {
	if !s.attemptCompletion(0) {
		return
	}
	for _, run := range s.runs() {
		if run.Get("input_preview").Str == s.text() && run.Get("reason").Str == "authorization" {
			s.connectInDialog()
			s.attemptCompletion(0)
			return
		}
	}
}

// connectFor is like connect, with runs as the JSON value of connect_for.
func (s takenStep) connectFor(runs string) {
	const route = "POST /v1/specs/agent/servers/wiki/"
	w := s.world
	if !w.wiki.browsing.TryLock() {
		return
	}
	defer w.wiki.browsing.Unlock()
	w.wiki.logins.Add(1)
	started := w.do("ann", route+"authorize", fmt.Sprintf(`{"connect_for":%s}`, runs))
	page := started.Get("page").Str
	if page == "" {
		return
	}
	query, err := consentAt(w.t.Context(), w.client.Transport, page)
	check(w.t, err)
	got := w.do("ann", route+"authorized", fmt.Sprintf(`{"proof":%s,"query":%q,"connect_for":%s}`, started.Get("proof").Raw, query, runs))
	if resumed := got.Get("resumed").Array(); runs == "[]" && len(resumed) > 0 {
		w.report("a login in the dialog has resumed %v", resumed)
	}
}
