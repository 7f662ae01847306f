package run

import (
	"context"
	"errors"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/modelcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/output"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// world plays everything around a machine: the journal, the servers, the model,
// and an owner that is lost now and then. What it does next is drawn.
type world struct {
	t          *rapid.T
	definition spec.Spec
	machine    *machine
	journal    []journal.Record
	// pending is the effects that have not come back.
	pending []effect
	// sent counts how often each call left, over all incarnations.
	sent map[string]int
	ends int
	// rests says that the machine has stopped because it waits.
	rests bool
	// void says that definitions of tools change all the time, durable that records
	// outlive the process, trusting that annotations are believed.
	void, durable, trusting bool
	// heldBack is the calls that their servers did not carry out and that were not made
	// again since, as long as nobody was lost who knew.
	heldBack map[string]bool
	// programs is those that run, by the ids of their calls, and told what each call of a
	// program was told in any run of it.
	programs map[string]*playedProgram
	told     map[string]sandbox.Answer
	// client stands in the place of the model, until it has gone; nil where the model does.
	client *Client
	// lost says that another process drives the Run now.
	lost bool
	// outages makes the model and the secrets unavailable now and then.
	outages bool
	// tasks is the state of the task of each call that has one.
	tasks map[string]taskState
	now   time.Time
}

const patience = 24 * time.Hour

// theList is the tools of a server: one is free, one is held.
func (w *world) theList() *messages.Snapshot {
	schema := []byte(`{"type":"object"}`)
	list := &messages.Snapshot{Etag: "e", Tools: []*messages.Tool{
		{Name: "find", Class: string(narrow.ReadOnly), InputSchema: schema},
		{Name: "drop", Class: string(narrow.Destructive), InputSchema: schema},
	}}
	if w.void && rapid.Bool().Draw(w.t, "changed") {
		list.Etag, list.Tools[1].Description = "f", "now it drops more"
	}
	return list
}

func newWorld(t *rapid.T) *world {
	version, err := spec.New(spec.Spec{
		Name: "s", Model: spec.Model{Model: "m"}, CodeExecution: &spec.CodeExecution{
			Approvals: rapid.SampledFrom([]spec.Approvals{spec.ApprovalsRefuse, spec.ApprovalsSuspend}).Draw(t, "approvals"),
		}, Tools: []string{"host", "must"}, Limits: spec.Limits{MaxTurns: 4},
		MCPServers: []spec.Server{
			{Name: "a", URL: "https://a.example.com/"},
			{Name: "b", URL: "https://b.example.com/", Optional: true, Session: rapid.SampledFrom([]spec.Session{spec.SessionRun, spec.SessionShared}).Draw(t, "session")},
			{Name: "c", URL: "https://c.example.com/", Optional: true, Preload: new(false)},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, definition: version.Spec(), sent: map[string]int{}, tasks: map[string]taskState{}, heldBack: map[string]bool{}, told: map[string]sandbox.Answer{}, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	w.others(journal.RunStarted{Spec: "s", Input: "go"})
	return w
}

// byClient has a client drive the Run, which may be one that can be asked.
func (w *world) byClient() {
	w.journal[0].Entry = journal.RunStarted{Spec: "s", Input: "go", Client: "inspector"}
	asked := w.answer(model.Request{}).ToolCalls
	if len(asked) == 0 {
		asked = []model.ToolCall{{Name: "a__drop"}}
	}
	w.client = &Client{Tool: asked[0].Name, Arguments: asked[0].Arguments, Approves: rapid.Bool().Draw(w.t, "approves")}
}

// others has somebody else write to the journal.
func (w *world) others(entry journal.Entry) {
	w.journal = append(w.journal, journal.Record{RunID: "run_1", Seq: int64(len(w.journal)) + 1, At: w.now, Entry: entry})
}

// state is the fold of the journal, which must have one.
func (w *world) state() *journal.State {
	state, err := journal.Fold(slices.Values(w.journal))
	if err != nil {
		w.t.Fatal(err)
	}
	return state
}

// decide has somebody decide what the resting Run waits for, or nobody in time.
func (w *world) decide() {
	w.rests = false
	state := w.state()
	waiting := state.Waiting()
	switch what := rapid.IntRange(0, 9).Draw(w.t, "decision"); {
	case what == 0:
		w.now = w.now.Add(patience)
	case what == 1 && state.Cancelled == nil && state.Finished == nil:
		w.others(journal.CancelRequested{By: "ann"})
	case len(waiting) > 0:
		call := waiting[rapid.IntRange(0, len(waiting)-1).Draw(w.t, "which")]
		if call.Wait.Reason != journal.ReasonAuthorization {
			w.now = w.now.Add(time.Hour / 2)
			w.others(journal.Resumed{Reason: call.Wait.Reason, CallID: call.CallID, Approved: what > 4, By: "ann", Answer: []byte(`{}`)})
		}
	}
	w.incarnate()
}

// incarnate begins with what the journal holds, as a restarted actor does.
func (w *world) incarnate() {
	w.rests, w.lost = false, false
	w.machine = newMachine("run_1", w.definition, rules{
		owner: "p", waitTimeout: patience, durable: w.durable, trustAnnotations: w.trusting,
		tenant:    func(string) narrow.Grant { return narrow.All() },
		describe:  func(string) string { return "" },
		approvals: func() approval.Rules { return approval.Rules{Selectors: []string{"@destructive"}} },
		hosts:     []offer.HostTool{{Name: "host", Class: narrow.ReadOnly}, {Name: "must", Class: narrow.ReadOnly, Uninterruptible: true}},
		budget:    1000, jitter: func() float64 { return 1 },
	})
	w.pending, w.programs = nil, map[string]*playedProgram{}
	w.machine.journal.deadOwner, w.machine.client = journal.Owner(w.journal), w.client
	begun := len(w.journal) == 1 && (w.client != nil || w.state().Started.Client == "")
	w.take(w.machine.journal.onLoaded(slices.Clone(w.journal), begun, w.now))
}

func (w *world) take(effects []effect) {
	if err := w.machine.table.illegal; err != nil {
		w.t.Fatal(err)
	}
	for _, one := range effects {
		switch e := one.(type) {
		case published, armDeadline:
		case stop:
			w.ends++
		case rested, handedOver:
			w.rests = true
			w.mayRest()
		case giveUp:
			if _, taken := errors.AsType[*journal.Conflict](e.err); !taken || !w.lost {
				w.t.Fatalf("the machine gave up: %v", e.err)
			}
			w.lost, w.rests = false, true
			w.forget()
		case runProgram, endProgram, answerProgram:
			w.play(one)
		case stopWork:
			w.endPrograms()
			w.pending = slices.DeleteFunc(w.pending, func(pending effect) bool {
				switch work := pending.(type) {
				case askModel, findTarget, prepareCall, checkSandbox:
				case runHostTool:
					if work.uninterruptible {
						return false
					}
				default:
					return false
				}
				return rapid.Bool().Draw(w.t, "the work ends in silence")
			})
		case sendCall:
			w.maySend(e)
			w.pending = append(w.pending, one)
		case readOutput:
			w.pending = append(w.pending, one)
		case runHostTool:
			if e.name != "host" && e.name != "must" {
				w.t.Fatalf("the call %s of a server's tool is made of a host tool %q", e.callID, e.name)
			}
			w.mayLeave(e.callID)
			w.pending = append(w.pending, one)
		default:
			w.pending = append(w.pending, one)
		}
	}
}

// step brings one pending effect back, or lets something happen by itself.
func (w *world) step() {
	switch chance := rapid.IntRange(0, 60).Draw(w.t, "chance"); {
	case chance == 41:
		w.crash()
	case chance == 42:
		w.take(w.machine.onDeadline())
	case chance == 43:
		w.take(w.machine.onCancel())
	case chance == 45 && w.state().Cancelled == nil && w.state().Finished == nil:
		w.others(journal.CancelRequested{By: "ann"})
		w.take(w.machine.journal.onCancelRequested())
	case chance == 48 && len(w.state().Waiting()) > 0 && !w.rests:
		call := w.state().Waiting()[0]
		if call.Wait.Reason != journal.ReasonAuthorization {
			w.others(journal.Resumed{Reason: call.Wait.Reason, CallID: call.CallID, Approved: rapid.Bool().Draw(w.t, "approved"), By: "bob", Answer: []byte(`{}`)})
		}
	case chance == 46:
		w.take(w.machine.waits.onHandOver())
	case chance == 47 && !w.lost && w.state().Finished == nil:
		w.lost = true
		w.others(journal.RunContinued{Owner: "q"})
	case chance == 44:
		w.take(w.machine.calls.onCallDone(&messages.CallDone{CallId: "late", Result: &messages.ToolResult{}}, w.now))
	case len(w.pending) > 0:
		i := rapid.IntRange(0, len(w.pending)-1).Draw(w.t, "which")
		if ofJournal(w.pending[i]) {
			i = slices.IndexFunc(w.pending, ofJournal) // which takes one after the other
		}
		one := w.pending[i]
		w.pending = slices.Delete(w.pending, i, i+1)
		w.take(w.bringBack(one))
	}
}

func ofJournal(one effect) bool {
	switch one.(type) {
	case appendEntries, readOn:
		return true
	}
	return false
}

// crash loses the owner. An append in flight may have been written.
func (w *world) crash() {
	for _, one := range w.pending {
		if e, ok := one.(appendEntries); ok && e.expected == int64(len(w.journal)) && rapid.Bool().Draw(w.t, "written") {
			w.write(e)
		}
	}
	lost := w.pending
	w.forget()
	if rapid.Bool().Draw(w.t, "its client is lost too") {
		w.client = nil
	}
	w.incarnate()
	for _, one := range lost {
		if e, ok := one.(sendCall); ok {
			w.take(w.machine.calls.onCallDone(&messages.CallDone{CallId: e.callID, Result: &messages.ToolResult{Text: "late"}}, w.now))
		}
	}
}

func (w *world) write(e appendEntries) []journal.Record {
	if e.expected != int64(len(w.journal)) {
		w.t.Fatalf("an append at %d to a journal of %d", e.expected, len(w.journal))
	}
	w.mayWrite(e.entries)
	w.checkTaskOutcomes(e.entries)
	var written []journal.Record
	for _, entry := range e.entries {
		written = append(written, journal.Record{RunID: "run_1", Seq: int64(len(w.journal)+len(written)) + 1, At: w.now, Entry: entry})
	}
	w.journal = append(w.journal, written...)
	return written
}

var (
	errAway    = failure.New(failure.KindMcpServerUnreachable, "away", nil)
	errOwn     = failure.New(failure.KindMcpServerUnreachable, "our own store is away", messages.ErrOwnFault)
	errConsent = failure.New(failure.KindAuthorizationRequired, "nobody has consented", nil)
)

func (w *world) bringBack(one effect) []effect {
	target := &messages.Target{Key: &messages.Key{Tenant: "t"}}
	switch e := one.(type) {
	case appendEntries:
		if e.expected < int64(len(w.journal)) {
			return w.machine.journal.onAppendFailed(&journal.Conflict{RunID: "run_1", Expected: e.expected, Actual: int64(len(w.journal))}, w.now)
		}
		return w.machine.journal.onAppended(w.write(e))
	case readOn:
		return w.machine.journal.onExternalRecords(slices.Clone(w.journal[e.after:]), w.now)
	case findTarget:
		if e.purpose.callID != "" {
			if w.tasks[e.purpose.callID] != taskNone && w.outage() {
				return w.machine.calls.onPrepared(e.purpose.callID, nil, approval.Verdict{}, errOwn, w.now)
			}
			return w.machine.calls.onPrepared(e.purpose.callID, target, approval.Verdict{}, nil, w.now)
		}
		return w.machine.turn.onTarget(e.purpose.turn, e.purpose.index, target, nil, w.now)
	case findTargetLater:
		w.now = w.now.Add(e.after)
		return w.machine.turn.onListingRetryDue(e.turn, e.index)
	case getCatalogue:
		if rapid.IntRange(0, 9).Draw(w.t, "away") == 0 {
			return w.machine.turn.onCatalogue(e.requestID, nil, rapid.SampledFrom([]error{errAway, errConsent, errOwn, errOwn}).Draw(w.t, "why"), w.now)
		}
		return w.machine.turn.onCatalogue(e.requestID, w.theList(), nil, w.now)
	case askModel:
		if client := w.state().Started.Client; client != "" {
			w.t.Fatalf("the model is asked in the place of %s", client)
		}
		if w.outage() {
			caller := modelcall.Caller{Port: unavailableModel{}, Now: time.Now}
			_, err := caller.Do(w.t.Context(), e.step)
			return w.machine.turn.onModelDone(modelDone{request: e.request, err: err}, w.now)
		}
		return w.respond(e, w.answer(model.Request{Messages: e.step.History.Render()}))
	case armRetry:
		return w.machine.waits.onRetryDue(w.now)
	case prepareCall:
		if e.server != nil && w.outage() {
			return w.machine.calls.onPrepared(e.purpose.callID, nil, approval.Verdict{}, errOwn, w.now)
		}
		if rapid.IntRange(0, 4).Draw(w.t, "unfit") == 0 {
			return w.machine.calls.onPrepared(e.purpose.callID, nil, approval.Verdict{}, failure.New(failure.KindInvalidArguments, "unfit", nil), w.now)
		}
		if e.server == nil {
			target = nil
		}
		action := rapid.SampledFrom([]approval.Action{approval.ByRules, approval.ByRules, approval.Ask, approval.Deny}).Draw(w.t, "policy")
		if action == approval.Deny {
			target = nil // which is not looked for then
		}
		return w.machine.calls.onPrepared(e.purpose.callID, target, approval.Verdict{Action: action}, nil, w.now)
	case sendCall:
		return w.machine.calls.onCallDone(w.respondToCall(e), w.now)
	case cancelTasks:
		for _, call := range e.calls {
			w.tasks[call.CallID] = taskCancelRequested
		}
		return w.machine.calls.onTasksCancelled()
	case readOutput:
		text, err := output.Read(e.text, e.request)
		return w.machine.calls.onHostToolDone(e.callID, HostResult{Text: text}, err, w.now)
	case runHostTool:
		var err error
		if rapid.Bool().Draw(w.t, "host fails") {
			err = errors.New("no")
		}
		return w.machine.calls.onHostToolDone(e.callID, HostResult{Text: "yes"}, err, w.now)
	case cancelCall:
		return w.machine.calls.onCallDone(&messages.CallDone{CallId: e.callID, Sent: true, Failure: messages.FailureOf(errNoAnswer)}, w.now)
	case checkSandbox:
		return w.machine.programs.onSandboxChecked(e.callID, w.unusable())
	case programStep:
		return w.stepOf(e)
	case armProgram:
		w.now = w.now.Add(e.after)
		return w.machine.programs.onOrphanTimeout(e.callID, w.now)
	default:
		w.t.Fatalf("the effect %T is unknown", one)
		return nil
	}
}

func (w *world) callDone(id string) *messages.CallDone {
	switch rapid.IntRange(0, 7).Draw(w.t, "outcome") {
	case 6: // not carried out, so that it may leave again
		w.notCarriedOut(id)
		return &messages.CallDone{CallId: id, Sent: true, Failure: &messages.Failure{Kind: string(failure.KindAuthorizationRequired), Message: "no"}}
	case 7:
		w.notCarriedOut(id)
		return &messages.CallDone{CallId: id, Sent: true, InputRequired: &messages.InputRequired{Requests: []byte(`{}`)}}
	case 0:
		return &messages.CallDone{CallId: id, Sent: true, Failure: &messages.Failure{Kind: string(failure.KindOutcomeUnknown), Message: "lost"}}
	case 1:
		w.notCarriedOut(id)
		return &messages.CallDone{CallId: id, Failure: &messages.Failure{
			Kind: string(failure.KindMcpServerUnreachable), Message: "down", LeaseExpired: rapid.Bool().Draw(w.t, "lease"),
			RetryAfterMs: rapid.Int64Range(0, 1).Draw(w.t, "long") * 5000,
		}}
	default:
		return &messages.CallDone{CallId: id, Sent: true, Result: &messages.ToolResult{Text: "found"}}
	}
}

// answer checks the history that the model reads, and asks for a few calls.
func (w *world) answer(request model.Request) model.Response {
	open := map[string]bool{}
	for _, message := range request.Messages {
		for _, call := range message.ToolCalls {
			open[call.ID] = true
		}
		delete(open, message.CallID)
	}
	if len(open) > 0 {
		w.t.Fatalf("the model reads a history in which %v have no result", open)
	}
	var response model.Response
	for range rapid.IntRange(0, 3).Draw(w.t, "calls") {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{
			ID:   rapid.SampledFrom([]string{"", "x", "y"}).Draw(w.t, "id"),
			Name: rapid.SampledFrom([]string{"a__find", "a__drop", "b__find", "b__drop", "host", "must", "none", "list_tools", "call_tool", "run_code", "run_code"}).Draw(w.t, "name"),
			Arguments: rapid.SampledFrom([]string{"", "{}", "{", `{"server":"c","tool":"find"}`, `{"server":"c","tool":"drop"}`,
				`{"code":"one by one"}`, `{"code":"at once"}`, `{"code":"leaving some behind"}`, `{"code":"by chance"}`, `{"code":"by answers"}`}).Draw(w.t, "arguments"),
		})
	}
	return response
}

// outage decides whether a dependency is down.
func (w *world) outage() bool { return w.outages && rapid.IntRange(0, 4).Draw(w.t, "outage") == 4 }

func (w *world) respond(e askModel, response model.Response) []effect {
	return w.machine.turn.onModelDone(modelDone{request: e.request, entries: []journal.Entry{e.step.Record(model.Request{}, response)}}, w.now)
}

type unavailableModel struct{}

func (unavailableModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response{}, &model.Unavailable{}
}
