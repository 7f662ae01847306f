//testenv:gate This package costs more to link than to run.

package queue

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var (
	ann         = psych.Scope{Tenant: "acme", Principal: "ann"}
	bob         = psych.Scope{Tenant: "acme", Principal: "bob"}
	noApprovals = approval.Rules{Selectors: []string{}}
)

// testJob is a job that remembers how the worker has settled it.
type testJob struct {
	Job
	outcome string
}

func newJob(text string) *testJob {
	job := &testJob{}
	job.Job = Job{ID: "1", Text: text, Scope: ann, Attempt: 1, Delivery: job}
	return job
}

func (j *testJob) Ack() error {
	j.outcome = "acknowledged"
	return nil
}

func (j *testJob) Escalate(_ string, calls []journal.UnknownCall, err error) error {
	j.outcome = "escalated " + string(failure.KindOf(err))
	if errors.Is(err, errExpired) {
		j.outcome = "escalated a sub-agent"
	}
	if errors.Is(err, errNotDone) {
		j.outcome = "escalated as not done"
	}
	if len(calls) > 0 {
		j.outcome = "escalated " + calls[0].Name
	}
	return nil
}

func (j *testJob) DeliverAt(at time.Time) error {
	j.outcome = "deferred until " + at.UTC().Format("Jan 2 15:04")
	return nil
}

type fakeQueue struct {
	cancel context.CancelFunc
	jobs   sync.WaitGroup
}

func (q *fakeQueue) StopAndCancel(context.Context) error {
	q.cancel()
	q.jobs.Wait()
	return nil
}

// desk is a serving runtime with a tool refund and a sub-agent clerk.
type desk struct {
	t       testing.TB
	runtime *psych.Runtime
	version psych.Version
	// refunded is the sum of the refunds. A refund of 0 fails, one of 13 loses its response, and one of 50 takes five seconds.
	refunded atomic.Int64
	// recovered stops the model from failing.
	recovered atomic.Bool
}

// newDesk starts a desk, by default with a new store.
func newDesk(t testing.TB, options psych.Options) *desk {
	d := &desk{t: t}
	if options.Store == nil {
		options.Store = newStore(t)
	}
	options.Model = psych.UseModel(d)
	options.Tools = []psych.HostTool{psych.NewTool("refund", "Refunds.", d.refund)}
	var err error
	d.runtime, err = psych.New(options)
	testfail.On(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testenv.HangTimeout)
		defer cancel()
		testfail.Note(t, d.runtime.Close(ctx))
	})

	clerk := spec.Spec{Name: "clerk", Model: spec.Model{Model: "m"}, Tools: []string{"refund"}}
	agents := []spec.Agent{{Name: "clerk", Description: "Refunds.", Spec: &clerk}}
	d.version, err = spec.New(spec.Spec{Name: "desk", Model: clerk.Model, Tools: clerk.Tools, Agents: agents})
	testfail.On(t, err)
	go d.runtime.Serve(t.Context())
	return d
}

func (d *desk) changeSpec(change func(*spec.Spec)) {
	definition := d.version.Spec()
	change(&definition)
	version, err := spec.New(definition)
	testfail.On(d.t, err)
	d.version = version
}

type refundArguments struct {
	Order  int64 `json:"order,omitempty"`
	Amount int64 `json:"amount"`
}

func (d *desk) refund(ctx context.Context, _ psych.Scope, in refundArguments) (string, error) {
	d.refunded.Add(in.Amount)
	switch in.Amount {
	case 0:
		return "", errors.New("the amount must be positive")
	case 13:
		return "", failure.New(failure.KindOutcomeUnknown, "the bank did not respond", nil)
	case 50:
		return "refunded", backoff.Sleep(ctx, 5*time.Second)
	default:
		return "refunded", nil
	}
}

const finalAnswer = `{"done":true}`

// steps returns a message that makes the desk's model make one call in each turn. A call is a name and its arguments.
func steps(calls ...string) string { return strings.Join(append([]string{"Do this:"}, calls...), "\n") }

// Generate follows the steps in the first message, and uses 100 tokens. It blocks for the message "hang". Until the model
// has recovered, the provider stops the conversation in place of a call of "halt", and the request fails with that kind in
// place of one such as "fail_Busy".
func (d *desk) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if request.Messages[0].Text == "hang" {
		<-ctx.Done()
		return model.Response{}, ctx.Err()
	}
	calls := strings.Split(request.Messages[0].Text, "\n")[1:]
	for _, message := range request.Messages {
		if len(message.ToolCalls) > 0 {
			calls = calls[1:]
		}
	}
	usage := model.Usage{Input: new(int64(90)), Output: new(int64(10))}
	if len(calls) == 0 {
		return model.Response{Text: finalAnswer, Usage: usage}, nil
	}
	name, arguments, _ := strings.Cut(calls[0], " ")
	kind, fails := strings.CutPrefix(name, "fail_")
	switch {
	case d.recovered.Load():
	case name == "halt":
		rejection := provider.ParseRejection(http.StatusForbidden, []byte(`{"code":"misalignment_policy_violation"}`))
		return model.Response{}, failure.New(failure.KindModelError, "review its actions", rejection)
	case fails:
		return model.Response{}, failure.New(failure.Kind(kind), "the model has failed", nil)
	}
	return model.Response{ToolCalls: []model.ToolCall{{Name: name, Arguments: arguments}}, Usage: usage}, nil
}

// settledRuns lists all Runs, newest first, once none can make progress.
func (d *desk) settledRuns() []journal.Summary {
	time.Sleep(time.Second)
	synctest.Wait()
	runs, err := d.runtime.Runs().List(d.t.Context(), journal.Query{})
	testfail.On(d.t, err)
	return runs
}

// attempt passes a job to the worker once more.
func (d *desk) attempt(ctx context.Context, job *testJob) {
	if err := Work(ctx, d.runtime, d.version, &job.Job); err != nil {
		job.Attempt++
		job.outcome = string(failure.KindOf(err))
	}
}

// describe returns the job's outcome and the desk's totals.
func (d *desk) describe(job *testJob) string {
	return fmt.Sprintf("%s; %d runs refunded %d", job.outcome, len(d.settledRuns()), d.refunded.Load())
}

func (d *desk) deliver(job *testJob) string {
	d.attempt(timeout(d.t, time.Minute), job)
	return d.describe(job)
}

func newStore(t testing.TB) journal.Store {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	testfail.On(t, err)
	t.Cleanup(func() { testfail.Note(t, store.Close()) })
	return store
}

// crashingStore is the store of a process that can die. It then writes nothing, and lets its lease expire.
type crashingStore struct {
	journal.Store
	crashed atomic.Bool
}

var errCrashed = errors.New("the process has crashed")

func (c *crashingStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if c.crashed.Load() {
		return errCrashed
	}
	return c.Store.Append(ctx, id, expected, records)
}

func (c *crashingStore) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if c.crashed.Load() {
		return nil, errCrashed
	}
	return c.Store.Renew(ctx, owner, lease)
}

func timeout(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func wantSteps(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
