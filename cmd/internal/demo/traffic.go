package demo

import (
	"cmp"
	"context"
	"crypto/rand"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const trafficInterval = 6 * time.Second

// sample is a request from a demo user: an input for the agent, or a gateway call of a tool.
type sample struct{ tenant, principal, spec, input, tool string }

var (
	samples = []sample{
		{"acme", "storefront", "support", "Where is order 1043?", ""},
		{"acme", "manager", "support", "Show me a chart of this week's sales.", ""},
		{"globex", "helpdesk", "support", "List my recent orders.", ""},
		{"acme", "developer", "support", "", "desk__find_order"},
		{"acme", "storefront", "warehouse", "Is the blue teapot in stock?", ""},
		{"globex", "helpdesk", "support", "Has order 77 been delivered?", ""},
		{"acme", "storefront", "support", "Compare orders 1043 and 1099.", ""},
		{"acme", "manager", "support", "List all open orders.", ""},
		{"globex", "helpdesk", "support", "What can you help me with?", ""},
		// These two fail.
		{"acme", "developer", "support", "", "desk__delete_order"},
		{"acme", "manager", "support", "Write an essay about every product we sell.", ""},
	}
	needsApproval = sample{"acme", "storefront", "support", "Order 1042 arrived broken. Please refund it.", ""}
)

// consoleUser is the principal who signs in to the demo. The repeated samples belong to others, so that this user's list in
// Chat has each conversation once.
const consoleUser = "demo"

// earlierChats holds the first message and the age of each of consoleUser's past conversations.
var earlierChats = []struct {
	input string
	age   time.Duration
}{
	{"When did order 1043 leave us?", 20 * time.Minute},
	{"Which orders are still open?", 50 * time.Minute},
	{"Chart this week's sales", 2 * time.Hour},
	{"A customer is asking about 1043", 24 * time.Hour},
	{"Compare orders 1042 and 1043", 25 * time.Hour},
	{"Was the teapot in 1042 delivered?", 3 * 24 * time.Hour},
	{"Best day for sales this week?", 4 * 24 * time.Hour},
	{"Orders for the morning handover", 5 * 24 * time.Hour},
	{"Is 1099 one of our numbers?", 9 * 24 * time.Hour},
	{"Sales figures for the team meeting", 12 * 24 * time.Hour},
	{"What can you do for me?", 20 * 24 * time.Hour},
}

// traffic starts the Runs that the console demo shows.
type traffic struct {
	runtime *psych.Runtime
	store   journal.Store
	// specs is the directory of the Spec files.
	specs  string
	logger *zap.Logger
}

func (t traffic) start(ctx context.Context, s sample) (*psych.Run, error) {
	version, err := deployment.ReadSpec(filepath.Join(t.specs, s.spec+".yaml"))
	if err != nil {
		return nil, err
	}
	var options []psych.StartOption
	if s.tool != "" {
		options = append(options, psych.ByClient("demo-editor", psych.Client{Tool: s.tool, Arguments: `{"order":1043}`}))
	}
	return t.runtime.Start(ctx, messages.Scope{Tenant: s.tenant, Principal: s.principal}, version, cmp.Or(s.input, s.tool), options...)
}

// seed executes each sample once and stores copies dated over the past day, so that the charts
// are not empty. It also stores earlierChats, and then starts a Run of consoleUser that needs approval.
func (t traffic) seed(ctx context.Context) (err error) {
	runs := make([]*psych.Run, len(samples))
	for i, s := range samples {
		if runs[i], err = t.start(ctx, s); err != nil {
			return err
		}
	}
	if err := t.seedChats(ctx); err != nil {
		return err
	}
	next := 0
	for hour := 24; hour > 0; hour-- {
		count := 6 + int(4*math.Cos(float64(hour-4)*math.Pi/12)) + hour%3 // a daily cycle
		originals := runs
		if hour%3 != 0 {
			originals = runs[:len(runs)-2] // most hours have no failures
		}
		for i := range count {
			age := time.Duration(hour)*time.Hour - time.Duration(i)*time.Hour/time.Duration(count)
			if err := t.backdate(ctx, originals[next%len(originals)], age, ""); err != nil {
				return err
			}
			next++
		}
	}
	own := needsApproval
	own.principal = consoleUser
	_, err = t.start(ctx, own)
	return err
}

// seedChats executes earlierChats as another user, and stores a backdated copy of each for consoleUser.
func (t traffic) seedChats(ctx context.Context) (err error) {
	runs := make([]*psych.Run, len(earlierChats))
	for i, chat := range earlierChats {
		runs[i], err = t.start(ctx, sample{tenant: "acme", principal: "manager", spec: "support", input: chat.input})
		if err != nil {
			return err
		}
	}
	for i, chat := range earlierChats {
		if err := t.backdate(ctx, runs[i], chat.age, consoleUser); err != nil {
			return err
		}
	}
	return nil
}

// backdate waits for a Run to finish and stores a copy whose timestamps are earlier by age. The copy's
// metadata marks it as backdated. The copy belongs to principal, unless that is empty.
func (t traffic) backdate(ctx context.Context, run *psych.Run, age time.Duration, principal string) error {
	id := "run_" + strings.ToLower(rand.Text())
	records := slices.Collect(run.Records())
	for i, record := range records {
		records[i].RunID = id
		records[i].At = record.At.Add(-age)
		if started, ok := record.Entry.(journal.RunStarted); ok {
			started.Metadata = map[string]string{"demo": "backdated"}
			started.Scope.Principal = cmp.Or(principal, started.Scope.Principal)
			records[i].Entry = started
		}
	}
	return t.store.Append(ctx, id, 0, records)
}

// run starts the samples in turn until ctx is done, and keeps one approval waiting.
func (t traffic) run(ctx context.Context) {
	for i := 1; backoff.Sleep(ctx, trafficInterval) == nil; i++ {
		next := samples[i%len(samples)]
		if i%5 == 0 && !t.hasWaiting(ctx) {
			next = needsApproval
		}
		// A change that the user makes in the console may reject a Run. The demo continues.
		if _, err := t.start(ctx, next); err != nil && ctx.Err() == nil {
			t.logger.Warn("cannot start a demo Run", zap.Error(err))
		}
	}
}

func (t traffic) hasWaiting(ctx context.Context) bool {
	waiting, err := t.store.Runs(ctx, journal.Query{Status: journal.StatusSuspended, Limit: 1})
	return err == nil && len(waiting) > 0
}
