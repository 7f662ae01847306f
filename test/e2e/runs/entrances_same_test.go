package runs_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/spec"
)

// entranceVisit notes what a caller observes through one entrance.
type entranceVisit struct {
	entrance

	desk     *handleDesk
	observed []string
}

func (v *entranceVisit) note(value any) { v.observed = append(v.observed, fmt.Sprint(value)) }

// try notes the kind of an error, and reports whether there was none.
func (v *entranceVisit) try(err error) bool {
	if err != nil {
		v.note(failure.KindOf(err))
	}
	return err == nil
}

// settle notes the state in which a Run finishes or is suspended, and returns its ID.
func (v *entranceVisit) settle(id string, err error) string {
	if !v.try(err) {
		return ""
	}
	if state, err := v.wait(id); v.try(err) {
		v.note(state)
	}
	return id
}

// hang starts a Run whose model does not respond.
func (v *entranceVisit) hang() string {
	id, err := v.admit("hang", "")
	check(v.desk.t, err)
	time.Sleep(time.Second)
	return id
}

func (v *entranceVisit) republish() {
	changed := v.desk.version.Spec()
	changed.Instructions = "Be brief."
	version, err := spec.New(changed)
	check(v.desk.t, err)
	v.desk.version = version
}

// decide starts a Run that waits, decides it, and notes the sum of the refunds.
func (v *entranceVisit) decide(input string, decide func(id string) error) {
	id := v.settle(v.admit(input, ""))
	v.settle(id, decide(id))
	v.note(v.desk.refunded.Load())
}

var entranceOperations = map[string]struct {
	visit func(*entranceVisit)
	// want is what every entrance observes. withoutStore replaces it if a Run in memory behaves differently.
	want, withoutStore string
}{
	"admit": {
		visit: func(v *entranceVisit) { v.settle(v.admit("hello", "")) },
		want:  "completed",
	},
	"admit nothing": {
		visit: func(v *entranceVisit) { v.settle(v.admit(" ", "")) },
		want:  "InvalidArguments",
	},
	"repeat a key with a newer Version": {
		visit: func(v *entranceVisit) {
			first := v.settle(v.admit("hello", "key"))
			v.republish()
			v.note(v.settle(v.admit("hello", "key")) == first)
		},
		want: "completed completed true",
	},
	"reuse a key": {
		visit: func(v *entranceVisit) {
			v.settle(v.admit("hello", "key"))
			v.republish()
			id, err := v.admit("goodbye", "key")
			v.try(err)
			v.note(id == "")
		},
		want: "completed InvalidArguments true",
	},
	"send, and repeat it with a newer Version": {
		visit: func(v *entranceVisit) {
			first := v.settle(v.admit("hello", ""))
			second := v.settle(v.send(first, entranceMessage{Input: "again", key: "key"}))
			v.republish()
			v.note(v.settle(v.send(first, entranceMessage{Input: "again", key: "key"})) == second)
		},
		want: "completed completed completed true",
	},
	"send to no conversation": {
		visit: func(v *entranceVisit) { v.settle(v.send("run_none", entranceMessage{Input: "hello"})) },
		want:  "InvalidArguments",
	},
	"queue": {
		visit: func(v *entranceVisit) {
			first := v.hang()
			queued, err := v.send(first, entranceMessage{Input: "hello"})
			v.settle(first, v.cancel(first))
			v.settle(queued, err)
		},
		want: "aborted completed",
	},
	"steer": {
		visit: func(v *entranceVisit) {
			first := v.hang()
			steered, err := v.send(first, entranceMessage{Input: "hello", Mode: "steer"})
			v.try(err)
			v.note(steered == first)
		},
		want: "true",
	},
	"interrupt": {
		visit: func(v *entranceVisit) {
			first := v.hang()
			v.settle(v.send(first, entranceMessage{Input: "hello", Mode: "interrupt"}))
			v.settle(first, nil)
		},
		want: "completed aborted",
	},
	"replace": {
		visit: func(v *entranceVisit) {
			first := v.hang()
			v.settle(v.send(first, entranceMessage{Input: "hello", Replaces: first, Mode: "steer"}))
			v.settle(v.send(first, entranceMessage{Input: "hello", Replaces: first}))
			v.settle(first, nil)
		},
		want: "InvalidArguments completed aborted",
	},
	"retry": {
		visit: func(v *entranceVisit) {
			failed := v.settle(v.admit("fail", ""))
			v.desk.recovered.Store(true)
			retry := v.settle(v.retry(failed))
			v.note(v.settle(v.retry(failed)) == retry)
			v.settle(v.retry(retry))
		},
		want: "failed completed completed true InvalidArguments",
	},
	"cancel": {
		visit: func(v *entranceVisit) {
			id := v.hang()
			v.settle(id, v.cancel(id))
			v.try(v.cancel(id))
		},
		want: "aborted InvalidArguments",
	},
	"approve": {
		visit:        func(v *entranceVisit) { v.decide(refundScript, v.approve) },
		want:         "suspended completed 200",
		withoutStore: "failed InvalidArguments 0",
	},
	"deny": {
		visit:        func(v *entranceVisit) { v.decide(refundScript, v.deny) },
		want:         "suspended completed 0",
		withoutStore: "failed InvalidArguments 0",
	},
	"answer": {
		visit:        func(v *entranceVisit) { v.decide(questionScript, v.answer) },
		want:         "suspended completed 0",
		withoutStore: "completed InvalidArguments 0",
	},
	"end a series": {
		visit: func(v *entranceVisit) {
			v.try(v.endSeries(v.settle(v.admit("hello", ""))))
			v.try(v.endSeries("run_none"))
		},
		want: "completed InvalidArguments",
	},
	"rate": {
		visit: func(v *entranceVisit) {
			id := v.settle(v.admit("hello", ""))
			v.try(v.rate(id, 1))
			v.try(v.rate(id, 5))
			given, err := v.desk.runtime.Runs().Feedback(v.desk.t.Context(), id)
			v.try(err)
			v.note(len(given))
		},
		want: "completed InvalidArguments 1",
	},
	"delete": {
		visit: func(v *entranceVisit) {
			id := v.hang()
			v.try(v.deleteFirst(id))
			v.settle(id, v.cancel(id))
			v.settle(id, v.deleteFirst(id))
		},
		want: "InvalidArguments aborted InvalidArguments",
	},
}

func TestEntrances_GiveTheSameResults(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	entrances := map[string]func(*handleDesk) entrance{"User": userEntrance, "Runtime": runtimeEntrance, "HTTP": httpEntrance}
	for name, operation := range entranceOperations {
		for through, enter := range entrances {
			for _, hasStore := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s/%s/store=%t", name, through, hasStore), func(t *testing.T) {
					harness.Virtual(t, func(t testing.TB) {
						var options psych.Options
						want := operation.want
						if !hasStore {
							options.Store = memory.New(0)
							want = cmp.Or(operation.withoutStore, want)
						}
						desk := newHandleDesk(t, options)
						visit := &entranceVisit{entrance: enter(desk), desk: desk}
						operation.visit(visit)
						if got := strings.Join(visit.observed, " "); got != want {
							t.Errorf("got %q, want %q", got, want)
						}
					})
				})
			}
		}
	}
}

func TestKey_SurvivesANewerVersionInStartAndInAFirstMessage(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		for range 2 {
			run, err := d.runtime.Start(t.Context(), harness.Acme, d.version, "hello", psych.Key("start"))
			check(t, err)
			_, err = run.Wait(t.Context())
			check(t, err)
			_, err = d.runtime.Send(t.Context(), harness.Acme, "", d.version, "hello", psych.Key("send"))
			check(t, err)
			(&entranceVisit{desk: d}).republish()
		}
		if runs := d.settledRuns(); len(runs) != 2 {
			t.Errorf("got %d Runs, want one for each key", len(runs))
		}
	})
}

func TestEntrances_WithoutAStoreRejectWhatCannotStart(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Store: memory.New(0), MaxRunsPerTenant: 1})
		remote := &entranceVisit{entrance: httpEntrance(d), desk: d}
		local := &entranceVisit{entrance: userEntrance(d), desk: d}
		first := remote.hang()
		remote.settle(remote.admit("hello", ""))
		local.settle(local.admit("hello", "")) // the limits do not apply to the program itself
		remote.settle(first, remote.cancel(first))
		time.Sleep(time.Second)
		remote.settle(remote.admit("hello", ""))

		check(t, d.runtime.Drain(t.Context()))
		local.settle(local.admit("hello", ""))
		local.settle(local.send(first, entranceMessage{Input: "hello"}))
		if got := fmt.Sprint(remote.observed, local.observed); got != "[Busy aborted completed] [completed Busy Busy]" {
			t.Errorf("got %s", got)
		}
	})
}

func TestRuns_ApplyTheCallerAndSeriesOfAnOption(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Approvals: approval.Rules{ByOther: true}})
		id, _, err := d.run(d.runtime.As(harness.Acme), refundScript)
		check(t, err)
		runs := d.runtime.Runs()
		byAnn := func(decision *approval.Decision) { decision.Caller = harness.Acme }
		wantFailureOf(t, runs.Approve(t.Context(), id, "", "Ann Lee", byAnn), failure.KindAccessDenied)
		wantFailureOf(t, runs.Deny(t.Context(), id, "", "backend", "no", psych.WithSeries(2, 0)), failure.KindInvalidArguments)
		check(t, runs.Approve(t.Context(), id, "", "backend", func(decision *approval.Decision) { decision.DecidedBy = "bob" }))
		if made := d.decisions(id); len(made) != 1 || made[0].By != "backend" || made[0].DecidedBy != "bob" {
			t.Errorf("got %+v", made)
		}
	})
}
