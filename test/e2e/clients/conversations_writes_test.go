package clients_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestRegenerate_DoesNotRepeatWrite(t *testing.T) {
	for name, earlier := range map[string]string{"first message": "", "later message": sdkMessage("0", "hello") + ","} {
		t.Run(name, func(t *testing.T) {
			f := newChatFixture(t)
			const route = "POST /v1/specs/support/ai-sdk"
			if earlier != "" {
				f.do("cho", route, `{"id":"t","messages":[`+sdkMessage("0", "hello")+`]}`)
			}
			f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
				if strings.Contains(string(request.Body), "A-17") {
					return mcptest.Say("It is refunded.")
				}
				return mcptest.Ask(mcptest.ModelCall{ID: "c", Name: "shop__drop", Arguments: `{"order":"A-17"}`})
			})
			body := `{"id":"t","trigger":%q,"messages":[` + earlier + sdkMessage("1", "Refund my order.") + `]}`
			first := f.do("cho", route, fmt.Sprintf(body, "submit-message")).run
			if err := f.runs.Approve(t.Context(), first, "c", "cho"); err != nil {
				t.Fatal(err)
			}
			f.awaitStatus(first, journal.Status(journal.StateCompleted))

			for range 2 {
				again := f.do("cho", route, fmt.Sprintf(body, "regenerate-message"))
				answer := f.readJSON("cho", "GET /v1/runs/"+again.run, "").Get("text").Str
				if again.run == first || answer != "It is refunded." || strings.Contains(again.body, "shop__drop") {
					t.Fatalf("Regenerate got %s", again.body)
				}
				rebuilt := f.readJSON("cho", "GET /v1/runs/"+again.run+"/turns/1/request", "").Get("messages.#.text").Array()
				const want = `{"tool":"shop__drop","arguments":{"order":"A-17"},"outcome":"ok"}` + "\n</calls>"
				if list := rebuilt[len(rebuilt)-2].Str; !strings.HasSuffix(list, want) || strings.Count(list, "shop__drop") != 1 {
					t.Errorf("the request has %q before the message", list)
				}
			}
		})
	}
}

// A Run that is cancelled only after its replacement has read its writes can make one more, which no list would show.
func TestEdit_CancelsReplacedRunBeforeReadingItsWrites(t *testing.T) {
	f := newChatFixture(t)
	f.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if strings.Contains(string(request.Body), "Never mind.") {
			return mcptest.Say("All right.")
		}
		return mcptest.Ask(mcptest.ModelCall{ID: "c", Name: "shop__drop", Arguments: `{"order":"A-17"}`})
	})
	send := func(text string) string {
		return f.do("cho", "POST /v1/specs/support/ai-sdk", `{"id":"t","messages":[`+sdkMessage("1", text)+`]}`).run
	}
	replaced := send("Refund my order.")
	f.awaitStatus(replaced, journal.StatusSuspended)
	edited := send("Never mind.")

	records, err := f.runs.Records(t.Context(), edited, 0)
	if err != nil {
		t.Fatal(err)
	}
	if open := records[0].Entry.(journal.RunStarted).OpenBranches; edited == replaced || len(open) > 0 {
		t.Errorf("run %s replaced %s, and read the writes of %q while they could still make more", edited, replaced, open)
	}
	f.awaitStatus(replaced, journal.Status(journal.StateAborted))
}

// writeFixture is a conversation whose model makes the calls of a [harness.Script].
type writeFixture struct {
	*conversationFixture
	// sent holds the messages of the latest request of a root Run.
	sent []model.Message
	// hold lets the tool slow return.
	hold chan struct{}
	// fails makes the root Run's model fail once it has made its calls.
	fails bool
}

func (f *writeFixture) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	if request.Spec == "helper" {
		return response, err
	}
	f.sent = request.Messages
	if f.fails && len(response.ToolCalls) == 0 {
		return model.Response{}, errors.New("the model is broken")
	}
	return response, err
}

type numbered struct {
	N int `json:"n,omitempty"`
}

func newWriteFixture(t testing.TB, store journal.Store) *writeFixture {
	f := &writeFixture{hold: make(chan struct{})}
	tool := func(name string) psych.HostTool {
		return psych.NewTool(name, "", func(ctx context.Context, _ messages.Scope, _ numbered) (string, error) {
			if name == "slow" {
				select {
				case <-f.hold:
				case <-ctx.Done():
				}
			}
			return "a result", nil
		})
	}
	f.conversationFixture = newConversationFixture(t, store, func(options *psych.Options, s *spec.Spec) {
		options.Model = psych.UseModel(f)
		options.Tools = []psych.HostTool{tool("pay"), tool("slow"), tool("drop").Destructive(), tool("secret").ReadOnly()}
		options.Approvals = approval.Rules{
			Selectors: []string{},
			Labels:    map[string][]string{"private": {"secret"}},
			Custom:    []approval.Rule{{Name: "small", When: "has(args.n) && args.n > 100", Then: journal.VerdictDeny}},
		}
		s.Tools = []string{"pay", "slow", "drop", "secret"}
		s.Files = true
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Name: "helper", Model: s.Model, Tools: s.Tools}}}
	})
	return f
}

// start starts a Run that makes one call per turn.
func (f *writeFixture) start(follows string, calls ...string) string {
	f.t.Helper()
	run, err := f.Start(f.t.Context(), harness.Acme, f.version, harness.Steps(calls...), psych.Following(follows))
	f.check(err)
	return run.ID()
}

func (f *writeFixture) run(follows string, calls ...string) string {
	f.t.Helper()
	id := f.start(follows, calls...)
	if _, err := f.Wait(f.t.Context(), id); err != nil && !f.fails {
		f.t.Fatal(err)
	}
	return id
}

func delegate(calls ...string) string {
	return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(calls...))
}

// expectList checks the list in the latest request, which is that of the given Run, and in its reconstruction.
func (f *writeFixture) expectList(run string, want ...string) {
	f.t.Helper()
	rebuilt, err := rebuild.Request(f.t.Context(), f.Runs().Store(), run, rebuild.Last)
	f.check(err)
	for name, sent := range map[string][]model.Message{"sent": f.sent, "rebuilt": rebuilt.Messages} {
		var got []string
		for _, message := range sent {
			for line := range strings.Lines(message.Text) {
				if entry := gjson.Parse(line); entry.IsObject() && strings.HasPrefix(message.Text, writelist.Prefix) {
					got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", entry.Get("tool"), entry.Get("arguments.n"), entry.Get("outcome"), entry.Get("via"))))
				}
			}
		}
		if !slices.Equal(got, want) {
			f.t.Errorf("the %s request lists %q, want %q", name, got, want)
		}
	}
}

func (f *writeFixture) labels(run string) (names []string) {
	records, err := f.Runs().Records(f.t.Context(), run, 0)
	f.check(err)
	for _, label := range records[0].Entry.(journal.RunStarted).Labels {
		names = append(names, label.Name)
	}
	return names
}

func eachWriteStore(t *testing.T, test func(*writeFixture)) {
	for name, open := range map[string]func(testing.TB) journal.Store{"memory": func(testing.TB) journal.Store { return nil }, "sqlite": harness.NewStore} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) { test(newWriteFixture(t, open(t))) })
		})
	}
}

func TestBranch_ListsWritesOfOtherBranches(t *testing.T) {
	eachWriteStore(t, (*writeFixture).expectBranchesListWrites)
}

// expectBranchesListWrites needs no virtual time, so that it also runs on PostgreSQL.
func (f *writeFixture) expectBranchesListWrites() {
	first := f.run("", `pay {"n":1}`)
	second := f.run(first, `pay {"n":2}`, `pay {"n":101}`, harness.WriteFile("/files/a", "text"), delegate(`drop {"n":3}`))
	third := f.run(second, `pay {"n":4}`, `secret {}`)
	f.expectList(third)

	// The denied call was not sent, the branch has its own files, and it still shows the first payment.
	edited := f.run(first, `pay {"n":5}`)
	f.expectList(edited, "drop 3 ok helper", "pay 2 ok", "pay 4 ok")
	if labels := f.labels(edited); labels != nil {
		f.t.Errorf("the branch has the labels %q, which no write was made under", labels)
	}
	before := f.sent
	f.expectList(f.run(edited), "drop 3 ok helper", "pay 2 ok", "pay 4 ok")
	if !slices.EqualFunc(before, f.sent[:len(before)], func(a, b model.Message) bool { return a.Text == b.Text }) {
		f.t.Errorf("the follow-up does not start with the previous request: %+v", f.sent)
	}

	back := f.run(third, `pay {"n":6}`)
	f.expectList(back, "pay 5 ok")
	last := f.run(edited)
	f.expectList(last, "drop 3 ok helper", "pay 2 ok", "pay 4 ok", "pay 6 ok")
	if labels := f.labels(last); !slices.Equal(labels, []string{"private"}) {
		f.t.Errorf("the branch has the labels %q, want the one under which payment 6 was made", labels)
	}

	f.check(f.Runs().Delete(f.t.Context(), second, "ann"))
	f.expectList(f.run(last), "pay 4 ok", "pay 6 ok")
	f.expectList(f.run(first), "pay 4 ok", "pay 5 ok", "pay 6 ok")
}

func TestBranch_LearnsOutcomeOfUnfinishedRun(t *testing.T) {
	eachWriteStore(t, func(f *writeFixture) {
		first := f.run("")
		busy := f.start(first, delegate(`slow {"n":1}`), `pay {"n":2}`)
		synctest.Wait()
		branch := f.run(first)
		f.expectList(branch, "slow 1 unknown helper")
		close(f.hold)
		_, err := f.Wait(f.t.Context(), busy)
		f.check(err)
		f.expectList(f.run(branch), "slow 1 ok helper", "pay 2 ok")
	})
}

func TestCase_HasWritesOfOtherBranches(t *testing.T) {
	eachWriteStore(t, func(f *writeFixture) {
		historyOf := func(run string) []evalcase.Message {
			data, err := evalcase.Export(f.t.Context(), f.Runs().Store(), run)
			f.check(err)
			recorded, _, err := evalcase.Parse("case.yaml", data)
			f.check(err)
			return recorded.History
		}
		first := f.run("", `pay {"n":1}`)
		plain := historyOf(f.run(first, `pay {"n":2}`))
		branch := historyOf(f.run(first))
		if len(branch) != len(plain)+1 {
			f.t.Fatalf("the cases have %d and %d messages, want one more on the branch", len(plain), len(branch))
		}
		sent := f.sent[len(f.sent)-2].Text
		if list := branch[len(plain)]; list.Text != sent || !strings.Contains(sent, `{"n":2}`) || !list.Untrusted {
			f.t.Errorf("the case has %+v, want the untrusted list %q", list, sent)
		}
	})
}

func TestQueuedMessage_ListsWritesOfOtherBranches(t *testing.T) {
	eachWriteStore(t, func(f *writeFixture) {
		first := f.run("")
		replaced := f.run(first, `pay {"n":1}`, `pay {"n":2}`)
		kept := f.run(first, `pay {"n":3}`)
		f.start(first, `slow {"n":4}`)
		synctest.Wait()
		queued := f.send(first, harness.Steps())
		f.check(f.Runs().Delete(f.t.Context(), replaced, "ann"))
		close(f.hold)
		_, err := f.Wait(f.t.Context(), queued)
		f.check(err)
		f.expectList(queued, "pay 3 ok")
		f.expectList(f.run(kept), "slow 4 ok")
	})
}

func TestRetry_ListsWritesOfLaterRuns(t *testing.T) {
	eachWriteStore(t, func(f *writeFixture) {
		f.fails = true
		failed := f.run("", `pay {"n":1}`)
		f.fails = false
		f.run(failed, `pay {"n":2}`)
		retry, err := f.Retry(f.t.Context(), failed, spec.Version{})
		f.check(err)
		_, err = retry.Wait(f.t.Context())
		f.check(err)
		f.expectList(retry.ID(), "pay 2 ok")
		f.expectList(f.run(retry.ID()), "pay 2 ok")
	})
}

// olderRelease stores Runs as a release without lists of writes did, while it is on.
type olderRelease struct {
	journal.Store
	on *bool
}

func (s olderRelease) Unwrap() journal.Store { return s.Store }

func (s olderRelease) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	for i := 0; *s.on && i < len(records); i++ {
		switch entry := records[i].Entry.(type) {
		case journal.RunStarted:
			entry.Guard = behaviour.CountsCalls
			entry.Branches = journal.Branches{}
			entry.History = slices.Clone(entry.History)
			for j := range entry.History {
				entry.History[j].Writes = nil
			}
			records[i].Entry = entry
		case journal.ChildFinished:
			entry.Calls = nil
			records[i].Entry = entry
		}
	}
	return s.Store.Append(ctx, runID, expected, records)
}

func TestFollowUp_ReadsWritesOfOlderRelease(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		old := true
		f := newWriteFixture(t, olderRelease{harness.NewStore(t), &old})
		first := f.run("", `pay {"n":1}`)
		f.run(first, `pay {"n":2}`)
		last := f.run(first, delegate(`pay {"n":3}`))
		old = false

		next := f.run(last)
		f.expectList(next, "pay 2 ok")
		records, err := f.Runs().Records(t.Context(), next, 0)
		f.check(err)
		var got []string
		for _, message := range records[0].Entry.(journal.RunStarted).History {
			for _, write := range message.Writes {
				got = append(got, fmt.Sprint(message.Role, " ", write.Arguments, " ", write.Via))
			}
		}
		if want := []string{`tool {"n":1} `, `tool {"n":3} helper`}; !slices.Equal(got, want) {
			t.Errorf("the history has the writes %q, want %q", got, want)
		}
	})
}
