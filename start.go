package psych

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/guard"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/engine/scheduler"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/webhook"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// Start starts a Run of a Version for a scope, and returns once the Run is in the journal.
// Cancelling ctx cancels the Run; otherwise it finishes by the Spec's deadline. Start
// fails as [Runtime.Register] does, or if the journal cannot be written.
func (r *Runtime) Start(ctx context.Context, scope messages.Scope, version spec.Version, input string, options ...StartOption) (*Run, error) {
	asked, err := newAdmission(scope, version, input, options)
	if err != nil {
		return nil, err
	}
	if !r.hasModel() && asked.call == nil {
		return nil, errNoModel
	}
	if err := r.Register(version); err != nil {
		return nil, err
	}
	loading, loaded := r.memory.Ensure(ctx, scope.Tenant)
	defer loaded()
	defer refundLoads(ctx)()
	records, err := r.firstRecords(loading, asked, r.owner)
	if err != nil {
		return nil, err
	}
	offered := r.newFollower(asked.id, asked.startOptions)
	drive := run.Drive{RunID: asked.id, Version: version, Scope: scope, Log: runlog.Abridge(r.store, records), Client: asked.call}
	var handle scheduler.Handle
	// Launch delays the first append, so nothing else may know the Run's ID or be due to cancel it.
	if asked.call != nil && asked.key == "" && len(asked.attachments) == 0 && r.options.Policy == nil && ctx.Err() == nil && r.store.Durable() {
		handle, err = r.scheduler.Launch(drive, offered, func(log []journal.Record) error { return r.create(ctx, asked, log) })
	} else {
		handle, err = r.scheduler.Start(drive, offered, asked.key != "", func() error { return r.create(ctx, asked, records) })
	}
	switch {
	case errors.Is(err, errRunExists):
		return r.Resume(ctx, asked.id, options...)
	case err != nil:
		return nil, err
	}
	return offered.bind(ctx, handle), nil
}

// Admit queues a Run and returns its ID. A process that calls [Runtime.Serve] claims the
// Run, and its deadline starts then. With [Key], a repeated call returns the same ID.
// Admit fails as [Runtime.Start] does.
func (r *Runtime) Admit(ctx context.Context, scope messages.Scope, version spec.Version, input string, options ...StartOption) (string, error) {
	if err := r.Register(version); err != nil {
		return "", err
	}
	asked, err := newAdmission(scope, version, input, options)
	if err != nil {
		return "", err
	}
	ctx, done := r.memory.Ensure(ctx, scope.Tenant)
	defer done()
	records, err := r.firstRecords(ctx, asked, "")
	if err != nil {
		return asked.id, err
	}
	if err := r.create(ctx, asked, records); err != nil && !errors.Is(err, errRunExists) {
		return asked.id, err
	}
	r.scheduler.Admitted()
	return asked.id, nil
}

// Resume continues a Run from its journal: one that was decided, that waits for consent, or
// whose process died. If the Run is active in this process, Resume returns the existing
// handle. A finished Run is returned with its result, and one that awaits a decision as
// suspended. A Run that waits out an outage continues at its retry time.
//
// If another process owns the Run, Resume waits for one lease and then fails with
// [failure.Busy]. It also fails as [Runtime.Register] does for the Run's Spec.
func (r *Runtime) Resume(ctx context.Context, id string, options ...StartOption) (*Run, error) {
	var chosen startOptions
	for _, choose := range options {
		choose(&chosen)
	}
	if !r.hasModel() && chosen.call == nil {
		return nil, errNoModel
	}
	if here, ok := r.scheduler.Lookup(ctx, id, true).(*follower); ok && !here.rested(ctx) {
		return here.Run, nil
	}
	defer refundLoads(ctx)()
	offered := r.newFollower(id, chosen)
	handle, err := r.scheduler.Resume(ctx, id, offered, chosen.call)
	if err != nil {
		return nil, err
	}
	return offered.bind(ctx, handle), nil
}

// refundLoads returns a function that refunds what was charged to the caller's account in between. A
// caller that waits for a Run must not hold memory that the Run needs.
func refundLoads(ctx context.Context) func() {
	account := memory.From(ctx)
	used := account.Used()
	return func() { account.RefundTo(used) }
}

// Retry starts a Run that continues a failed, aborted or abandoned Run from its last good
// turn. The new Run has the same Scope, fresh limits and a fresh deadline. The runtime
// repeats no tool call: the model receives the recorded outcomes, including unknown ones.
// A zero version selects the Version of the original Run.
//
// A Run has at most one retry, so a second call returns the same Run. If that Run fails
// too, retry it instead. Retry fails with [failure.InvalidArguments] if the Run cannot be
// retried or if options include [Key], [Following], [Attach] or [ByClient]. Otherwise it
// fails as [Runtime.Start] does.
func (r *Runtime) Retry(ctx context.Context, id string, version spec.Version, options ...StartOption) (*Run, error) {
	var chosen startOptions
	for _, choose := range options {
		choose(&chosen)
	}
	if chosen.key != "" || chosen.follows != "" || chosen.call != nil || len(chosen.attachments) > 0 {
		return nil, failure.New(failure.KindInvalidArguments, "a retry does not accept Key, Following, Attach or ByClient", nil)
	}
	plan, err := r.planRetry(ctx, id, version)
	if err != nil {
		return nil, err
	}
	return r.Start(ctx, plan.scope, plan.version, plan.input, append(slices.Clip(options), plan.link)...)
}

// AdmitRetry is like [Runtime.Retry], but only records the new Run, as [Runtime.Admit]
// does, and returns its ID.
func (r *Runtime) AdmitRetry(ctx context.Context, id string, version spec.Version) (string, error) {
	plan, err := r.planRetry(ctx, id, version)
	if err != nil {
		return "", err
	}
	return r.Admit(ctx, plan.scope, plan.version, plan.input, plan.link)
}

// retryPlan holds the arguments that start a retry.
type retryPlan struct {
	scope   messages.Scope
	version spec.Version
	input   string
	link    StartOption
}

func (r *Runtime) planRetry(ctx context.Context, id string, version spec.Version) (retryPlan, error) {
	defer refundLoads(ctx)()
	state, err := runstore.State(ctx, r.store, id, r.memory.HistoryLimit())
	if err != nil {
		return retryPlan{}, err
	}
	history, err := runstore.RetryHistory(state)
	if err != nil {
		return retryPlan{}, err
	}
	// The idempotency key allows one retry per Run. A second one would start from the same
	// turn and repeat the calls of the first.
	key, pinned := "psych.retry:"+id, *state.Started
	earlier, err := runstore.Start(ctx, r.store, keyedRunID(pinned.Scope, key))
	if err != nil {
		return retryPlan{}, err
	}
	if earlier != nil {
		pinned = *earlier
	}
	if earlier != nil || version.Hash() == "" {
		if version, err = spec.Parse("the Spec of run "+id, pinned.Definition); err != nil {
			return retryPlan{}, err
		}
	}
	state.Conversation = history
	return retryPlan{state.Started.Scope, version, state.Started.Input, func(o *startOptions) {
		o.key, o.retries, o.retried = key, id, state
		if o.metadata == nil {
			o.metadata = pinned.Metadata
		}
	}}, nil
}

// StartOption changes how a Run is started.
type StartOption func(*startOptions)

type startOptions struct {
	onText      func(string)
	onReset     func()
	onProgress  func(Progress)
	attachments []model.Part
	key         string
	follows     string
	metadata    map[string]string
	// traceParent and traceState are the caller's trace context, not yet validated.
	traceParent, traceState string
	// retries is the Run that is retried, and retried its state with the history to continue from.
	retries string
	retried *journal.State
	// client is the name of who drives the Run in the place of the model.
	client string
	call   *run.Client
}

// OnText registers a function that receives the model's text as it streams. The function
// must not block.
func OnText(tell func(piece string)) StartOption {
	return func(o *startOptions) { o.onText = tell }
}

// OnTextReset registers a function that is called when a model request fails in the middle
// of its response. The text that [OnText] delivered for that response is void, and a retry
// delivers it from the start. Without this option, [OnText] receives a line break instead.
// The function must not block.
func OnTextReset(reset func()) StartOption {
	return func(o *startOptions) { o.onReset = reset }
}

// Progress is an MCP server's report on a call in flight; see [OnProgress].
type Progress = run.Progress

// OnProgress registers a function that receives the progress notifications of tool calls and
// the status messages of tasks while this process executes the Run. It must not block.
func OnProgress(report func(Progress)) StartOption {
	return func(o *startOptions) { o.onProgress = report }
}

// Attach adds images, files or further text to the input, in order. An image or file needs
// Type and Data; its MediaType is detected if it is empty. A model that does not accept an
// attachment receives a one-line placeholder.
func Attach(parts ...model.Part) StartOption {
	return func(o *startOptions) { o.attachments = append(o.attachments, parts...) }
}

// Key sets an idempotency key: starts with the same key and scope return the same Run.
// Reusing a key with a different Spec or input fails with [failure.InvalidArguments]. If a
// start fails after the Run was recorded, [Runtime.Serve] or a retry with the same key
// continues the Run.
func Key(key string) StartOption {
	return func(o *startOptions) { o.key = key }
}

// Following continues the conversation of a finished Run in the same scope, with the input
// as the next message. The Spec may differ.
func Following(runID string) StartOption {
	return func(o *startOptions) { o.follows = runID }
}

// Metadata labels the Run, so that [Runs.Search] can find it. A Run has at most 16 labels, with
// keys of up to 64 bytes and values of up to 512. A retry inherits them; a follow-up does not.
func Metadata(labels map[string]string) StartOption {
	return func(o *startOptions) {
		if o.metadata == nil && len(labels) > 0 {
			o.metadata = map[string]string{}
		}
		maps.Copy(o.metadata, labels)
	}
}

// TracedBy makes the Run part of a caller's trace, given as the W3C traceparent and tracestate
// values. Invalid values are ignored. Without this option, the Run joins the OpenTelemetry
// span in the context, if any.
func TracedBy(traceparent, tracestate string) StartOption {
	return func(o *startOptions) { o.traceParent, o.traceState = traceparent, tracestate }
}

// Client describes a tool call that a program makes directly; see [ByClient].
type Client = run.Client

// ByClient starts a Run that makes one tool call without a model. The call is subject to
// the same policy, approvals and recording as a model's, and name is recorded as the
// client. If the call needs a decision that the client cannot supply, it fails instead of
// waiting. After a decision, pass the same option to [Runtime.Resume] within one lease; a
// process that claims the Run without its client aborts it.
func ByClient(name string, call Client) StartOption {
	return func(o *startOptions) { o.client, o.call = name, &call }
}

// admission is a Run that is asked for.
type admission struct {
	startOptions

	id      string
	scope   messages.Scope
	version spec.Version
	input   string
}

func newAdmission(scope messages.Scope, version spec.Version, input string, options []StartOption) (admission, error) {
	asked := admission{id: newRunID(), scope: scope, version: version, input: input}
	if _, err := messages.NewScope(scope.Tenant, scope.Principal); err != nil {
		return asked, err
	}
	for _, choose := range options {
		choose(&asked.startOptions)
	}
	if asked.client == "" && strings.TrimSpace(input) == "" {
		return asked, failure.New(failure.KindInvalidArguments, "the input is empty", nil)
	}
	if err := runstore.CheckMetadata(asked.metadata); err != nil {
		return asked, err
	}
	attachments, err := content.Normalize(asked.attachments)
	if err != nil {
		return asked, err
	}
	asked.attachments = content.WithDigests(scope.Tenant, attachments)
	if asked.key != "" {
		asked.id = keyedRunID(scope, asked.key)
	}
	return asked, nil
}

// keyedRunID names the Run of an idempotency key: two who come with one key meet at one
// log, whose first record only one of them can write.
func keyedRunID(scope messages.Scope, key string) string {
	written, _ := json.Marshal([]string{scope.Tenant, scope.Principal, key})
	sum := sha256.Sum256(written)
	return "run_" + hex.EncodeToString(sum[:16])
}

// noHistory is the read-only history of a Run that starts a conversation.
var noHistory journal.State

// historyOf is the conversation that a Run goes on with. One of another scope is not there.
func (r *Runtime) historyOf(ctx context.Context, asked admission) (*journal.State, error) {
	if asked.follows == "" {
		return cmp.Or(asked.retried, &noHistory), nil
	}
	state, err := runstore.State(ctx, r.store, asked.follows, r.memory.HistoryLimit())
	switch {
	case err != nil:
		return nil, err
	case state.Started.Scope != asked.scope:
		return nil, runlog.UnknownRun(asked.follows)
	case state.Finished == nil:
		return nil, failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("cannot continue the conversation of run %s: it has not finished", asked.follows), nil)
	default:
		return state, nil
	}
}

// same checks that a key comes with what it came with first.
func (r *Runtime) same(ctx context.Context, asked admission) error {
	first, err := runstore.Start(ctx, r.store, asked.id)
	if err != nil {
		return err
	}
	if first != nil {
		if first.Version == asked.version.Hash() && first.Input == asked.input && first.Scope == asked.scope && first.Follows == asked.follows && first.Retries == asked.retries &&
			maps.Equal(first.Metadata, asked.metadata) &&
			slices.EqualFunc(first.Attachments, asked.attachments, func(a, b model.Part) bool { return a.Digest == b.Digest && a.Text == b.Text }) {
			return nil
		}
	}
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
		"idempotency key %q was used for run %s with a different Spec or input, or different metadata", asked.key, asked.id), nil)
}

// firstRecords returns the records that start a Run.
func (r *Runtime) firstRecords(ctx context.Context, asked admission, owner string) (records []journal.Record, err error) {
	if err := r.admin.Fresh(ctx); err != nil {
		return nil, err
	}
	if err := r.planes.AdmitSpec(asked.scope.Tenant, asked.version.Name()); err != nil {
		return nil, err
	}
	if err := r.admin.CheckErasure(asked.scope); err != nil {
		return nil, err
	}
	if err := r.admitStore(asked.scope.Tenant); err != nil {
		return nil, err
	}
	if asked.call == nil {
		if err := r.admitModels(asked.scope, asked.version.Spec()); err != nil {
			return nil, err
		}
	}
	history, err := r.historyOf(ctx, asked)
	if err != nil {
		return nil, err
	}
	conversation, err := runstore.ConversationID(ctx, r.store, history)
	if err != nil {
		return nil, err
	}
	traceParent, traceState := tracecontext.Caller(ctx, asked.traceParent, asked.traceState)
	records = []journal.Record{{RunID: asked.id, Seq: 1, At: time.Now().UTC(), Entry: journal.RunStarted{
		Spec: asked.version.Name(), Version: asked.version.Hash(), Scope: asked.scope, Input: asked.input,
		TraceParent: traceParent, TraceState: traceState, Webhooks: webhook.Names(r.planes.Webhooks(asked.scope.Tenant)), Metadata: asked.metadata,
		Key: asked.key, Owner: owner, Definition: asked.version.Canonical(), Client: asked.client, Follows: asked.follows, Retries: asked.retries,
		Conversation: conversation, History: history.Conversation, Compaction: history.Compaction, Attachments: asked.attachments, Guard: int(guard.CountRepeats),
	}}}
	return records, nil
}

// newRunID returns an ID with 115 random bits. Its first three characters come from the clock,
// so that the Runs of one commit share a page of the store's index instead of writing one each.
func newRunID() string {
	const digits = "234567abcdefghijklmnopqrstuvwxyz"
	tick := time.Now().UnixMilli() >> 5
	return "run_" + string([]byte{digits[tick>>10&31], digits[tick>>5&31], digits[tick&31]}) + strings.ToLower(rand.Text()[3:])
}

// errRunExists means that an identical request with the same key has created the Run.
var errRunExists = errors.New("the run already exists")

// create writes the first records of a Run.
func (r *Runtime) create(ctx context.Context, asked admission, records []journal.Record) error {
	// A cancelled append could store a Run that the caller never learns about.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
	defer cancel()
	err := r.store.Append(fair.WithTenant(writing, asked.scope.Tenant), asked.id, 0, records)
	if _, taken := errors.AsType[*journal.Conflict](err); taken && asked.key != "" {
		return cmp.Or(r.same(ctx, asked), errRunExists)
	}
	return runstore.Failure(err)
}
