package clients_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
)

// walkActions lists what a user can do. A random walk takes each action in proportion to its weight. An action does
// nothing if the conversation has nothing to apply it to, and the runtime may reject it.
var walkActions = []struct {
	name   string
	weight int
	take   func(takenStep)
}{
	{"send", 5, takenStep.send},
	{"attach", 2, takenStep.attach},
	{"steer", 2, func(s takenStep) { s.sendWith(`"mode":"steer"`) }},
	{"steer-in-workspace", 2, takenStep.steerInWorkspace},
	{"queue", 2, func(s takenStep) { s.sendWith(`"mode":"queue"`) }},
	{"interrupt", 2, func(s takenStep) { s.sendWith(`"mode":"interrupt"`) }},
	{"follow", 2, takenStep.follow},
	{"edit", 4, func(s takenStep) { s.replace(true) }},
	{"regenerate", 4, func(s takenStep) { s.replace(false) }},
	{"cancel", 2, func(s takenStep) { s.onRun("ann", "POST /v1/runs/%s/cancel") }},
	{"retry", 2, func(s takenStep) { s.onRun("ann", "POST /v1/runs/%s/retry") }},
	{"sdk-retry", 2, takenStep.sdkRetry},
	{"approve", 6, func(s takenStep) { s.approve(false) }},
	{"amend", 2, func(s takenStep) { s.approve(true) }},
	{"approve-twice", 2, takenStep.approveTwice},
	{"approve-all", 2, takenStep.approveAll},
	{"take-back", 2, takenStep.takeBack},
	{"deny", 2, takenStep.deny},
	{"answer", 4, takenStep.answer},
	{"connect", 2, takenStep.connect},
	{"connect-card", 1, takenStep.connectOnCard},
	{"connect-dialog", 1, takenStep.connectInDialog},
	{"connect-repeat", 1, takenStep.connectAndRepeat},
	{"login-for-one-chat", 1, takenStep.logInForOneChat},
	{"leave-login", 1, takenStep.leaveLogin},
	{"decline", 2, takenStep.decline},
	{"revoke", 1, takenStep.revoke},
	{"disconnect", 1, takenStep.disconnect},
	{"strand", 3, takenStep.strand},
	{"vouch", 1, takenStep.vouch},
	{"self-approve", 1, takenStep.selfApprove},
	{"raise", 2, func(s takenStep) { s.correct(walkTotal - 20) }},
	{"lower", 1, func(s takenStep) { s.correct(-10) }},
	{"delete", 2, takenStep.delete},
	{"restart", 1, takenStep.restart},
	{"release", 1, func(s takenStep) { s.world.release() }},
	{"stranger", 1, takenStep.stranger},
}

// takenStep is a step at its position in a walk.
type takenStep struct {
	walkStep

	world *walkWorld
	n     int
}

func (s takenStep) take() {
	for _, action := range walkActions {
		if action.name == s.action {
			action.take(s)
			return
		}
	}
	s.world.report("there is no action %s", s.action)
}

// text returns the step's message, such as "m3 parallel".
func (s takenStep) text() string { return fmt.Sprintf("m%d %s", s.n, s.shape) }

// choose returns the element that the step selects from a list that has the newest first, or the zero Result.
func (s takenStep) choose(options []gjson.Result) gjson.Result {
	if len(options) == 0 {
		return gjson.Result{}
	}
	return options[s.back%len(options)]
}

// runs returns ann's root Runs, newest first.
func (s takenStep) runs() []gjson.Result {
	return s.world.do("ann", "GET /v1/runs?principal=ann&kind=agent", "").Get("runs").Array()
}

func (s takenStep) onRun(token, route string) {
	if id := s.choose(s.runs()).Get("run_id").Str; id != "" {
		s.world.do(token, fmt.Sprintf(route, id), "{}")
	}
}

func (s takenStep) send() {
	switch s.via {
	case "api":
		s.world.do("ann", "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","thread":"t","input":%q}`, s.text()))
	case "openai":
		s.world.do("ann", completions, fmt.Sprintf(`{"model":"agent","stream":true,"messages":[{"role":"user","content":%q}]}`, s.text()))
	default:
		s.post(s.loadChat(), s.userMessage(fmt.Sprint("id", s.n), s.text()), "submit-message")
	}
}

func (s takenStep) sendWith(field string) {
	if runs := s.runs(); len(runs) > 0 {
		s.world.do("ann", messagesRoute(runs[0]), fmt.Sprintf(`{"input":%q,%s}`, s.text(), field))
	}
}

// steerInWorkspace sends a steering message from one of two workspaces.
func (s takenStep) steerInWorkspace() {
	workspace := fmt.Sprint("w", s.n%2)
	s.world.typedIn(s.text(), workspace)
	s.sendWith(fmt.Sprintf(`"mode":"steer","metadata":{"workspace":%q}`, workspace))
}

func messagesRoute(run gjson.Result) string {
	return "POST /v1/conversations/" + run.Get("conversation").Str + "/messages"
}

func (s takenStep) follow() {
	if id := s.choose(s.runs()).Get("run_id").Str; id != "" {
		s.world.do("ann", "POST /v1/runs/"+id+"/follow-up", fmt.Sprintf(`{"input":%q}`, s.text()))
	}
}

// stranger sends a message as another user, to a thread of the same name.
func (s takenStep) stranger() {
	s.world.do("bob", "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","thread":"t","input":"bob%d %s"}`, s.n, s.shape))
}

// replace edits a message, or regenerates its response.
func (s takenStep) replace(edits bool) {
	if s.via == "ai-sdk" || s.via == "ag-ui" {
		s.replaceInChat(edits)
		return
	}
	run := s.choose(s.runs())
	if !run.Exists() {
		return
	}
	text := s.replacementOf(run.Get("input_preview").Str, edits)
	got := s.world.do("ann", messagesRoute(run), fmt.Sprintf(`{"input":%q,"replaces":%s}`, text, run.Get("run_id").Raw))
	s.world.replaced(got.run)
}

func (s takenStep) replacementOf(old string, edits bool) string {
	if !edits {
		return old
	}
	s.world.edited(old, s.text())
	return s.text()
}

func (s takenStep) replaceInChat(edits bool) {
	messages := s.loadChat()
	var written []gjson.Result
	for _, message := range slices.Backward(messages) {
		if message.Get("role").Str == "user" {
			written = append(written, message)
		}
	}
	old := s.choose(written)
	if !old.Exists() {
		return
	}
	text := s.replacementOf(old.Get("content").Str+old.Get("parts.0.text").Str, edits)
	trigger := "regenerate-message"
	if edits {
		trigger = "submit-message"
	}
	at := slices.IndexFunc(messages, func(message gjson.Result) bool { return message.Raw == old.Raw })
	got := s.post(messages[:at], s.userMessage(old.Get("id").Str, text), trigger)
	if edits || s.via == "ai-sdk" { // in AG-UI, the same request follows a Run that has not finished
		s.world.replaced(got.run)
	}
}

// loadChat returns the messages that a page shows when it opens the thread.
func (s takenStep) loadChat() []gjson.Result {
	return s.world.do("ann", "GET /v1/specs/agent/"+s.via+"/t/messages", "").Get("messages").Array()
}

func (s takenStep) userMessage(id, text string) string {
	if s.via == "ag-ui" {
		return fmt.Sprintf(`{"id":%q,"role":"user","content":%q}`, id, text)
	}
	return fmt.Sprintf(`{"id":%q,"role":"user","parts":[{"type":"text","text":%q}]}`, id, text)
}

// post sends a chat with a new last message.
func (s takenStep) post(earlier []gjson.Result, last, trigger string) walkResponse {
	var messages strings.Builder
	for _, message := range earlier {
		messages.WriteString(message.Raw + ",")
	}
	fields := fmt.Sprintf(`"id":"t","trigger":%q`, trigger)
	if s.via == "ag-ui" {
		fields = fmt.Sprintf(`"threadId":"t","runId":"r%d"`, s.n)
	}
	return s.world.do("ann", "POST /v1/specs/agent/"+s.via, fmt.Sprintf(`{%s,"messages":[%s%s]}`, fields, messages.String(), last))
}

// wait returns the newest Run that waits for an approver, and one of its waits.
func (s takenStep) wait() (run walkResponse, wait gjson.Result) { return s.waitOf("approval") }

// waitOf is like wait for any kind of wait.
func (s takenStep) waitOf(kind string) (run walkResponse, wait gjson.Result) {
	for _, listed := range s.runs() {
		if listed.Get("status").Str != "suspended" {
			continue
		}
		run = s.world.do("ann", "GET /v1/runs/"+listed.Get("run_id").Str, "")
		if wait = s.choose(run.Get(fmt.Sprintf("waits.#(kind==%q)#", kind)).Array()); wait.Exists() {
			break
		}
	}
	return run, wait
}

func (s takenStep) approve(amends bool) {
	run, wait := s.wait()
	if !wait.Exists() {
		return
	}
	arguments := wait.Get("arguments").Raw
	if amends {
		arguments = fmt.Sprintf(`{"amount":5,"order":%s}`, wait.Get("arguments.order").Raw)
	}
	callID := wait.Get("call_id").Str
	if origin := wait.Get("origin"); origin.Exists() {
		callID = origin.Get("call_id").Str
	}
	s.world.approved(callID, arguments)
	if s.via == "ag-ui" && s.resume(run, arguments) {
		return
	}
	body := fmt.Sprintf(`{"call_id":%s,"seen":%s,"arguments":%s}`, wait.Get("call_id").Raw, run.Get("seq").Raw, arguments)
	s.world.do("ann", "POST /v1/runs/"+run.run+"/approve", body)
}

// approveTwice approves a call. A moment later, a colleague's script approves it too, without seen. That must be rejected, even
// if the call waits again by then.
func (s takenStep) approveTwice() {
	run, wait := s.wait()
	if !wait.Exists() {
		return
	}
	s.world.approved(cmp.Or(wait.Get("origin.call_id").Str, wait.Get("call_id").Str), wait.Get("arguments").Raw)
	route := "POST /v1/runs/" + run.run + "/approve"
	callID := wait.Get("call_id").Raw
	if s.world.do("ann", route, fmt.Sprintf(`{"call_id":%s,"seen":%s}`, callID, run.Get("seq").Raw)).status != http.StatusOK {
		return
	}
	time.Sleep(walkQuiet)
	if s.world.do("portal", route, fmt.Sprintf(`{"call_id":%s,"decided_by":"script"}`, callID)).status == http.StatusOK {
		s.world.report("a second approval of %s without seen was accepted", callID)
	}
}

// resume approves a call in AG-UI. It reports false unless the chat shows exactly one wait, which is of the given Run.
func (s takenStep) resume(run walkResponse, arguments string) bool {
	interrupts := s.world.do("ann", "GET /v1/specs/agent/ag-ui/t/messages", "").Get("interrupts").Array()
	if len(interrupts) != 1 || !strings.HasPrefix(interrupts[0].Get("id").Str, run.run) || s.hasChanged(run) {
		return false
	}
	const format = `{"threadId":"t","runId":"r%d","messages":[],` +
		`"resume":[{"interruptId":%s,"status":"resolved","payload":{"approved":true,"editedArgs":%s}}]}`
	s.world.do("ann", "POST /v1/specs/agent/ag-ui", fmt.Sprintf(format, s.n, interrupts[0].Get("id").Raw, arguments))
	return true
}

// hasChanged reports whether a Run has new records since the step read it. After a simultaneous decision, the chat may show
// the Run's next wait, and the step would approve another call than the one that it has noted in the log.
func (s takenStep) hasChanged(run walkResponse) bool {
	return s.world.do("ann", "GET /v1/runs/"+run.run, "").Get("seq").Int() != run.Get("seq").Int()
}

func (s takenStep) deny() {
	if run, wait := s.wait(); wait.Exists() {
		s.world.do("ann", "POST /v1/runs/"+run.run+"/deny", fmt.Sprintf(`{"call_id":%s}`, wait.Get("call_id").Raw))
	}
}

// vouch approves a call as a backend that names who decided.
func (s takenStep) vouch() {
	run, wait := s.wait()
	if !wait.Exists() {
		return
	}
	s.world.approved(cmp.Or(wait.Get("origin.call_id").Str, wait.Get("call_id").Str), wait.Get("arguments").Raw)
	body := fmt.Sprintf(`{"call_id":%s,"seen":%s,"decided_by":"cho"}`, wait.Get("call_id").Raw, run.Get("seq").Raw)
	s.world.do("portal", "POST /v1/runs/"+run.run+"/approve", body)
}

// selfApprove turns on approvals.by_other for as long as ann tries to approve her own call.
func (s takenStep) selfApprove() {
	run, wait := s.wait()
	if !wait.Exists() || !s.world.restarting.TryLock() { // a new process would not have the setting
		return
	}
	defer s.world.restarting.Unlock()
	runtime := s.world.process.Load().runtime
	check(s.world.t, runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}))
	got := s.world.do("ann", "POST /v1/runs/"+run.run+"/approve", fmt.Sprintf(`{"call_id":%s}`, wait.Get("call_id").Raw))
	if !isRejection(got.status) {
		s.world.report("with by_other, ann's approval returned %d", got.status)
	}
	check(s.world.t, runtime.SetTenants(nil))
}

// correct adds a difference to ann's total, as an operator.
func (s takenStep) correct(difference float64) {
	period := s.world.do("ann", "GET /v1/totals", "").Get("totals.0.period")
	if !period.Exists() {
		return
	}
	// The checks need a lower bound of the total, so a decrease counts from the request, and an increase from the response.
	if difference < 0 {
		s.world.corrected(difference)
	}
	const format = `{"tenant":"acme","rule":"daily","top_level":true,"per_user":true,"principal":"ann","period":%s,"difference":%g}`
	got := s.world.do("ops", "POST /v1/totals/correct", fmt.Sprintf(format, period.Raw, difference))
	if difference > 0 && got.status == http.StatusOK {
		s.world.corrected(difference)
	}
}

func (s takenStep) delete() {
	id := s.choose(s.runs()).Get("run_id").Str
	if id == "" {
		return
	}
	wasDeleted := s.world.deleting(id)
	wasDeleted(s.world.do("ann", "DELETE /v1/runs/"+id, "").status)
}

// restart crashes the runtime, starts another, and waits until that may take over.
func (s takenStep) restart() {
	if !s.world.restarting.TryLock() {
		return
	}
	defer s.world.restarting.Unlock()
	s.world.process.Load().stop()
	s.world.start()
	time.Sleep(2 * walkLease)
}

func isRejection(status int) bool {
	return status >= http.StatusBadRequest && status < http.StatusInternalServerError
}
