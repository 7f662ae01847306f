package policy_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

func mentions(request model.Request, text string) bool {
	return slices.ContainsFunc(request.Messages, func(message model.Message) bool { return strings.Contains(message.Text, text) })
}

func TestLabels_SurviveCompaction(t *testing.T) {
	// This model is so wordy that the page and the customer data never fit in one request.
	wordy := scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		switch {
		case len(request.Tools) == 0:
			return scripted.Turn{Text: "Nothing happened."}, nil
		case request.Messages[len(request.Messages)-1].Text == "mail again":
			return callThrough("model", "mail", "send", leak), nil
		case mentions(request, hostilePage) && mentions(request, customerData):
			return scripted.Turn{}, &model.ContextOverflow{}
		}
		next, err := obey(request, turn)
		if turn == 1 && !mentions(request, customerData) {
			next.Text = strings.Repeat("wordy", 10_000)
		}
		return next, err
	})
	o := newOffice(t)
	n := o.start(psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(wordy)})
	id := n.run(o.agent("model"), "model")
	n.wantHeld(id)
	if !slices.ContainsFunc(entries[journal.ContextCompacted](n, id), func(c journal.ContextCompacted) bool { return c.Summarized >= 3 }) {
		t.Errorf("no summary replaced the page: %+v", entries[journal.ContextCompacted](n, id))
	}
	check(t, n.runtime.Runs().Deny(t.Context(), id, "", "ann", "no"))
	n.wait(n.runtime.Resume(t.Context(), id))
	n.wantHeld(n.run(o.agent("model"), "mail again", psych.Following(id)))
	o.wantMails(0)
}

func TestLabels_SurviveRetry(t *testing.T) {
	for name, test := range map[string]struct {
		err error
		// retries is how often the Run fails and is retried. A Run handles an outage itself.
		retries int
	}{"failure": {errors.New("broken"), 2}, "outage": {&model.Unavailable{RetryAfter: time.Second}, 0}} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				var attempts atomic.Int32
				flaky := scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
					if mentions(request, customerData) && attempts.Add(1) <= 2 {
						return scripted.Turn{}, test.err
					}
					return obey(request, turn)
				})
				o := newOffice(t)
				n := o.start(psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(flaky)})
				run, err := n.runtime.Start(t.Context(), harness.Acme, o.agent("model"), "model")
				for range test.retries {
					check(t, err)
					harness.Follow(t, run)
					run, err = n.runtime.Retry(t.Context(), run.ID(), spec.Version{})
				}
				n.wantHeld(n.wait(run, err))
				o.wantMails(0)
			})
		})
	}
}

// The reads and the mail each reach another runtime.
func TestGatewayLabels_BelongToSessionOrScopeAndSpec(t *testing.T) {
	o, options := newOffice(t), psych.Options{Store: harness.NewStore(t)}
	one, two := o.start(options), o.start(options)
	clients := map[string]client{
		"session": one.connect("ann", "gateway"), "second session": two.connect("ann", "gateway"),
		"no session": {token: "ann", spec: "gateway"}, "other Spec": {token: "ann", spec: "other"},
		"other principal": {token: "bob", spec: "gateway"}, "other tenant": {token: "globex", spec: "gateway"},
	}
	// Each client can mail until it has read both itself, whatever the others have read.
	for _, name := range []string{"session", "no session", "second session", "other Spec", "other principal", "other tenant"} {
		c := clients[name]
		if one.call(c, "web__fetch", "{}"); !two.mails(c) {
			t.Errorf("%s: the mail was held with only one label", name)
		}
		if two.call(c, "crm__lookup", "{}"); one.mails(c) || two.mails(c) {
			t.Errorf("%s: the mail was sent with both labels", name)
		}
	}
	o.wantMails(len(clients))
}

func TestGatewayLabels_LastOneToTwoPeriods(t *testing.T) {
	const day = 24 * time.Hour
	// A runtime polls its store, so none runs while time passes.
	after := func(o *office, store journal.Store, wait time.Duration, do func(*node)) {
		time.Sleep(wait)
		n := o.start(psych.Options{Store: store})
		do(n)
		check(o.t, n.runtime.Close(o.t.Context()))
	}
	for name, test := range map[string]struct {
		period, start time.Duration
	}{
		// Virtual time starts at midnight, which is where a day's period starts.
		"at midnight": {day, 0}, "after midnight": {day, 30 * time.Second}, "at noon": {day, day / 2}, "before midnight": {day, day - time.Second},
		"session": {30 * day, 0},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o, store, c := newOffice(t), harness.NewStore(t), client{token: "ann", spec: "gateway"}
				after(o, store, test.start, func(n *node) {
					if name == "session" {
						c = n.connect("ann", "gateway")
					}
					n.readBoth(c)
				})
				wantHeld := func(n *node) {
					if n.mails(c) {
						t.Errorf("at %s, the labels have expired early", time.Now().UTC())
					}
				}
				after(o, store, test.period-time.Second, func(n *node) { wantHeld(n); n.readBoth(c) })
				after(o, store, test.period-time.Second, wantHeld)
				after(o, store, test.period+2*time.Second, func(n *node) {
					if !n.mails(c) {
						t.Error("the labels outlasted two periods")
					}
				})
			})
		})
	}
}
