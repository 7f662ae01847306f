package clients_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
)

// approveAll approves all waiting calls of a Run. The console sends a request for each, and the AI SDK one for all.
func (s takenStep) approveAll() {
	run, _ := s.wait()
	waits := run.Get("waits").Array()
	for _, wait := range waits {
		s.world.approved(cmp.Or(wait.Get("origin.call_id").Str, wait.Get("call_id").Str), wait.Get("arguments").Raw)
	}
	if s.via == "ai-sdk" && len(waits) > 0 && s.approveInChat(run, len(waits)) {
		return
	}
	for _, wait := range waits {
		s.world.do("ann", "POST /v1/runs/"+run.run+"/approve", fmt.Sprintf(`{"call_id":%s,"seen":%s}`, wait.Get("call_id").Raw, run.Get("seq").Raw))
	}
}

// approveInChat reports false unless the chat's last message has count approvals, all of the given Run.
func (s takenStep) approveInChat(run walkResponse, count int) bool {
	messages := s.loadChat()
	if len(messages) == 0 {
		return false
	}
	last := messages[len(messages)-1]
	requested := last.Get(`parts.#(state=="approval-requested")#`).Array()
	isOfOther := func(part gjson.Result) bool { return !strings.HasPrefix(part.Get("approval.id").Str, run.run) }
	if len(requested) != count || slices.ContainsFunc(requested, isOfOther) || s.hasChanged(run) {
		return false
	}
	approve := strings.NewReplacer(`"approval-requested"`, `"approval-responded"`, `"approval":{`, `"approval":{"approved":true,`)
	responded := last.Raw
	for _, part := range requested {
		responded = strings.Replace(responded, part.Raw, approve.Replace(part.Raw), 1)
	}
	s.world.approvedInChat(count)
	s.post(messages[:len(messages)-1], responded, "submit-message")
	return true
}

func (l *walkLog) approvedInChat(count int) {
	defer l.lock()()
	l.chatApprovals = append(l.chatApprovals, count)
}

// takeBack sends a message while a call waits, and then cancels the waiting Run, as Chat offers.
func (s takenStep) takeBack() {
	run, wait := s.wait()
	if !wait.Exists() {
		return
	}
	s.world.do("ann", messagesRoute(run.Result), fmt.Sprintf(`{"input":%q}`, s.text()))
	s.world.do("ann", "POST /v1/runs/"+run.run+"/cancel", "{}")
}

// checkBriefings checks what an approver is shown besides the calls of each suspended Run.
func (w *walkWorld) checkBriefings() {
	for _, id := range w.do("ops", "GET /v1/runs?status=suspended&kind=agent", "").Get("runs.#.run_id").Array() {
		before := w.now()
		shown := w.do("ops", "GET /v1/runs/"+id.Str, "")
		isQueued := w.do("ops", "GET /v1/runs?waiting=true&limit=1000", "").Get(`runs.#(run_id==` + id.Raw + `)`).Exists()
		isStable := w.now() == before // in real time, a Run may still be working
		hasApprover := shown.Get(`waits.#(kind=="approval")`).Exists()
		if isStable && hasApprover {
			w.checkBriefing(id.Str, shown.Result, isQueued)
		}
	}
}

func (l *walkLog) checkBriefing(id string, shown gjson.Result, isQueued bool) {
	defer l.lock()()
	if !isQueued {
		l.fail("the queue of approvals lacks the Run with %v", l.runs[id].messages)
	}
	l.checkLaterMessages(l.runs[id], shown)
	l.checkEarlierWrites(l.runs[id], shown)
}

func (r *walkRun) conversation() string { return cmp.Or(r.start.Conversation, r.id) }

func (l *walkLog) checkLaterMessages(run *walkRun, shown gjson.Result) {
	listed := map[string][]string{}
	for _, message := range shown.Get("later_messages").Array() {
		id := message.Get("run_id").Str
		listed[id] = append(listed[id], messageID(message.Get("input").Str))
	}
	for _, other := range l.runs {
		isWithdrawn := other.queued && other.stopped != never
		isNewer := other.root == other && other.conversation() == run.conversation() && other.started > run.started
		// Two messages of one moment may be stored in another order than they arrived, unless one is queued behind the other.
		isBehind := other.queued && other.continues(run)
		isUnordered := other.sent == run.sent && !isBehind && !isWithdrawn
		var want []string
		switch {
		case other == run:
			want = run.messages[run.shown:]
		case isUnordered, other.deleting != never && other.deleted == never:
			continue // it is unclear which Run is newer, or whether this one exists
		case isNewer && !isWithdrawn && other.deleted == never:
			want = other.messages
		}
		if !slices.Equal(listed[other.id], want) {
			l.fail("of the Run with %v, the approver of %v is shown the later messages %v, want %v", other.messages, run.messages, listed[other.id], want)
		}
	}
}

func (l *walkLog) checkEarlierWrites(run *walkRun, shown gjson.Result) {
	type listedWrite struct {
		run, order string
		outcome    journal.Outcome
	}
	listed := map[listedWrite]bool{}
	for _, write := range shown.Get("earlier_writes").Array() {
		maker := l.runs[write.Get("run_id").Str]
		if maker == nil {
			return // the list is full, and only counts some calls
		}
		if maker.deleted != never || maker.start.Scope != run.start.Scope {
			l.fail("the approver of %v is shown a write of a deleted Run or of another user: %s", run.messages, write.Raw)
		}
		order := gjson.Get(write.Get("arguments").Str, "order").Str
		listed[listedWrite{maker.id, order, journal.Outcome(write.Get("outcome").Str)}] = true
	}
	// A mail can wait too, while another is in flight. The list has only the calls of the waiting tools, and so no refunds.
	isMail := func(name gjson.Result) bool { return name.Str == "shop__mail" }
	waiting := slices.DeleteFunc(shown.Get(`waits.#(kind=="approval")#.name`).Array(), isMail)
	if len(waiting) == 0 {
		return
	}
	isOfAServer := func(name gjson.Result) bool { return name.Str != "helper" }
	onlyDelegates := !slices.ContainsFunc(waiting, isOfAServer)
	for _, call := range l.sameConversation(run) {
		maker := call.run.root
		if onlyDelegates && call.run == maker { // the refund is neither of the waiting tool nor made through it
			continue
		}
		want := listedWrite{maker.id, call.order(), cmp.Or(call.outcome, journal.OutcomeUnknown)}
		if call.received != never && maker.deleting == never && !listed[want] {
			l.fail("the approver of %v is not shown %s, whose outcome is %s", run.messages, call, want.outcome)
		}
	}
}
