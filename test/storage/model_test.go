package storage_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
)

// Two nodes must behave like one memory store, and keep exactly the documents that its Runs need.
func TestStore_MatchesMemoryModel(t *testing.T) {
	testenv.Heavy(t, "commits thousands of transactions")
	eachDatabase(t, matchesMemoryModel)
}

func TestEncryptedStore_MatchesMemoryModel(t *testing.T) {
	testenv.Heavy(t, "commits thousands of transactions")
	eachEncryptedDatabase(t, matchesMemoryModel)
}

func matchesMemoryModel(t *testing.T, db *database) {
	m := &machine{t: t, db: db}
	rapid.Check(t, func(r *rapid.T) {
		must(db.Exec(`UPDATE runs SET status = 'aborted'`))
		erase(t, db.a, "acme")
		erase(t, db.b, "globex")
		db.expectEmpty(t)
		m.T, m.model = r, memory.New(0)
		m.round++
		for range rapid.IntRange(4, 16).Draw(r, "steps") {
			pick(m, m.start, m.start, m.finish, m.rate, m.query, m.delete)()
		}
		m.checkContent()
	})
}

type machine struct {
	*rapid.T
	t     *testing.T
	db    *database
	model *memory.Store
	round int
}

func pick[T any](m *machine, values ...T) T {
	return values[rapid.IntRange(0, len(values)-1).Draw(m.T, "choice")]
}

func (m *machine) id() string      { return fmt.Sprint("run", m.round, pick(m, "a", "b", "c", "d", "e")) }
func (m *machine) time() time.Time { return minute(pick(m, 0, 1, 2, 3)) }

func (m *machine) compare(operation func(store) (any, error)) {
	m.Helper()
	render := func(value any, err error) string { return fmt.Sprint(string(must(json.Marshal(value))), err) }
	if got, want := render(operation(pick(m, m.db.a, m.db.b))), render(operation(m.model)); got != want {
		m.Fatalf("got  %s\nwant %s", got, want)
	}
}

func (m *machine) start() {
	id, at := m.id(), m.time()
	started := start(pick(m, "acme", "globex"), pick(m, "crm", "shop"))
	started.Scope.Principal, started.Client = pick(m, "", "ann"), pick(m, "", "ide")
	started.Input = pick(m, "Ärger 100%", "hello\x00")
	started.Metadata = pick(m, nil, map[string]string{"a": "1"}, map[string]string{"a": "1", "b": "\x00"})
	started.Attachments = pick(m, nil, []model.Part{{Type: model.PartImage, Digest: "image", Data: []byte{0, 255}}})
	if runs := must(m.model.Search(m.Context(), journal.Filter{})); len(runs) > 0 && pick(m, true, false) {
		parent := pick(m, runs...)
		first := must(m.model.Read(m.Context(), parent.RunID, 0))[:1]
		started.Scope, started.Follows, started.Conversation = parent.Scope, parent.RunID, pick(m, parent.Conversation, "")
		started.History = must(journal.Fold(slices.Values(first))).Conversation
		id = cmp.Or(pick(m, "", parent.RunID+"x"), id+"y")
	} else if len(must(m.model.Search(m.Context(), journal.Filter{Conversation: id}))) > 0 {
		return
	}
	turn := journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{{Name: pick(m, "find", "refund")}}}
	response := journal.ModelCallFinished{Turn: 1, Usage: model.Usage{Input: new(pick[int64](m, 0, 7))}, Cost: pick(m, 0, 0.25)}
	m.compare(func(s store) (any, error) { return nil, write(m.t, s, id, 0, at, started, turn, response) })
	if pick(m, true, false) {
		m.finish()
	}
}

func (m *machine) finish() {
	running := must(m.model.Runs(m.Context(), journal.Query{Status: journal.StatusRunning}))
	if len(running) == 0 {
		return
	}
	run, problem := pick(m, running...), &journal.Error{Kind: failure.KindBusy}
	at := run.StartedAt.Add(pick(m, 0, 1234*time.Millisecond, 2*time.Minute))
	call := pick(m, journal.ToolCallFinished{Outcome: journal.OutcomeOK}, journal.ToolCallFinished{Outcome: journal.OutcomeRefused, Error: problem})
	begin := journal.ToolCallStarted{Name: pick(m, "find", "refund")}
	end := pick(m, completed, journal.RunFinished{State: journal.StateCompleted, Text: "Done"}, journal.RunFinished{State: journal.StateFailed, Error: problem})
	m.compare(func(s store) (any, error) { return nil, write(m.t, s, run.RunID, 3, at, begin, call, end) })
}

func (m *machine) rate() {
	given := journal.Feedback{RunID: m.id(), By: pick(m, ann, ops), Score: pick(m, 1, -1), At: m.time()}
	m.compare(pick(m,
		func(s store) (any, error) { return s.PutFeedback(m.Context(), given) },
		func(s store) (any, error) { return s.PutFeedback(m.Context(), given) },
		func(s store) (any, error) { return nil, s.DeleteFeedback(m.Context(), given.RunID, given.By) },
		func(s store) (any, error) { return s.DeleteFeedbackBy(m.Context(), given.By, 100) },
	))
	m.compare(func(s store) (any, error) { return s.RunFeedback(m.Context(), given.RunID) })
}

func (m *machine) query() {
	var f journal.Filter
	for range pick(m, 1, 2, 3) {
		pick(m,
			func() { f.Before = m.id() },
			func() { f.Metadata = pick(m, map[string]string{"a": "1"}, map[string]string{"a": "1", "b": "\x00"}) },
			func() { f.Conversation = m.id() },
			func() { f.Tenant = pick(m, "acme", "\xff") },
			func() { f.Status = pick[journal.Status](m, "running", "completed", "failed") },
			func() { f.Kind = pick(m, journal.KindAgent, journal.KindGateway, "other") },
			func() { f.Text = pick(m, "äRGER", "dONE", "%", "_", "\x00", m.id()) },
			func() { f.Principal = "ann" },
			func() { f.Spec = "crm" },
			func() { f.Version = start("", "crm").Version },
			func() { f.Tool = pick(m, "refund", "\x00") },
			func() { f.Feedback = pick(m, 1, -1, 2) },
			func() { f.Failed = true },
			func() { f.Since = m.time() },
			func() { f.Until = pick(m, m.time(), epoch.AddDate(5000, 0, 0)) },
			func() { f.Limit = pick(m, 1, 2, -1) },
			func() { f.RunID = m.id() },
		)()
	}
	if storeext.EncryptionOf(storeext.InternalOf(m.db.a)).On {
		f.Text = ""
	}
	m.compare(func(s store) (any, error) { return s.Search(m.Context(), f) })
	m.compare(func(s store) (any, error) { return s.Conversations(m.Context(), f) })
	by := pick(m, journal.ByVersion, journal.ByPrincipal)
	m.compare(func(s store) (any, error) { return s.Groups(m.Context(), f, by) })
	f.Since, f.Until = cmp.Or(f.Since, epoch), cmp.Or(f.Until, minute(3))
	m.compare(func(s store) (any, error) { return s.Stats(m.Context(), f, 2*time.Minute) })
}

func (m *machine) delete() {
	if id := m.id(); pick(m, false, true) {
		m.compare(func(s store) (any, error) { return s.DeleteRun(m.Context(), id) })
		return
	}
	deletion := journal.Deletion{
		Tenant: pick(m, "acme", "globex", ""), Principal: pick(m, "", "ann"), Kind: pick(m, "", journal.KindGateway),
		FinishedBefore: pick(m, minute(2), time.Time{}), Limit: pick(m, 0, 1),
	}
	m.compare(func(s store) (any, error) { return s.DeleteRuns(m.Context(), deletion) })
}

func (m *machine) checkContent() {
	m.compare(func(s store) (any, error) { return s.Search(m.Context(), journal.Filter{}) })
	m.compare(func(s store) (any, error) {
		tenants, err := s.RunTenants(m.Context(), "", 5)
		return fmt.Sprint(tenants), err
	})
	needed := map[string]bool{}
	for _, run := range must(m.model.Runs(m.Context(), journal.Query{})) {
		want := must(m.model.Read(m.Context(), run.RunID, 0))
		if got := must(m.db.a.Read(m.Context(), run.RunID, 0)); len(got) != len(want) || !reflect.DeepEqual(got[:2], want[:2]) {
			m.Fatalf("got  %+v\nwant %+v", got, want)
		}
		for _, record := range want {
			for _, document := range must(new(journal.Encoder).Encode(record)).Documents {
				needed[document.Digest] = true
			}
		}
	}
	if got := m.db.number(`SELECT count(*) FROM documents`); got != len(needed) {
		m.Fatalf("the store has %d documents, want %d", got, len(needed))
	}
}
