package storage_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// writeLongChat stores a conversation of a user, whose Runs have derived IDs, and returns those. Of every eight Runs, one has
// failed, one was cancelled, one has a sub-agent, and one has replaced its predecessor. With withdraws, one more was cancelled in
// the queue.
func writeLongChat(t *testing.T, s store, owner messages.Scope, length int, withdraws bool) (ids []string) {
	version := must(spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}, Instructions: "Help."}))
	var history []model.Message
	follows := ""
	for i := range length {
		id := "run_" + rand.Text()
		started := journal.RunStarted{Scope: owner, Spec: "support", Version: version.Hash(), Definition: version.Canonical(), Input: fmt.Sprint("question ", i)}
		isBranch := i%8 == 6
		if i > 0 {
			started.Conversation = ids[0]
			if isBranch {
				follows = ids[i-2]
				history = history[:len(history)-2]
			} else {
				id = runlog.NextID(ids[i-1])
			}
			started.Follows = follows
			started.History = history
		}
		ids = append(ids, id)
		follows = id
		answer := fmt.Sprint("answer ", i)
		end := journal.RunFinished{State: journal.StateCompleted, Text: answer}
		switch i % 8 {
		case 1:
			end = journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{Kind: failure.KindModelError, Message: "down"}}
		case 2:
			end = journal.RunFinished{State: journal.StateAborted}
		}
		if withdraws && i%8 == 7 {
			started.Queued = true
			started.History = nil
			check(write(t, s, id, 0, minute(i), started, journal.RunFinished{State: journal.StateAborted}))
			continue
		}
		turn := journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{{Name: "find"}}}
		check(write(t, s, id, 0, minute(i), started, turn, journal.ModelCallFinished{Turn: 1, Text: answer}, end))
		if i%8 == 3 {
			child := journal.RunStarted{Scope: owner, Spec: "support", Version: started.Version, Definition: started.Definition, Conversation: ids[0]}
			child.Parent = &journal.Parent{RunID: id, Root: id}
			check(write(t, s, id+"-1", 0, minute(i), child, completed))
		}
		history = append(slices.Clip(history), model.Message{Role: model.RoleUser, Text: started.Input}, model.Message{Role: model.RoleAssistant, Text: answer})
	}
	return ids
}

// eachKindOfStore runs a test on a plain and an encrypted store of each system.
func eachKindOfStore(t *testing.T, test func(t *testing.T, l *location, counting *countingStore, inner sqlStore)) {
	eachSystem(t, func(t *testing.T, create func(*testing.T) *location) {
		for name, isEncrypted := range map[string]bool{"plain": false, "encrypted": true} {
			t.Run(name, func(t *testing.T) {
				l := create(t)
				counting, inner := openCounting(l, isEncrypted)
				test(t, l, counting, inner)
			})
		}
	})
}

func TestConversation_TakesFixedStatementsForEachPage(t *testing.T) {
	eachKindOfStore(t, func(t *testing.T, _ *location, counting *countingStore, inner sqlStore) {
		short := writeLongChat(t, inner, ann, 9, false)
		long := writeLongChat(t, inner, bob, 33, false)
		paths := func(owner messages.Scope, ids []string) []string {
			return []string{
				"/v1/conversations/" + ids[0],
				"/v1/conversations/" + ids[0] + "/messages",
				"/v1/runs/" + ids[len(ids)-1] + "/case",
				"/v1/tenants/acme/export?principal=" + owner.Principal,
			}
		}
		type custom struct{ store } // it has no Unwrap method, so it is read one Run at a time
		reference := newCostAPI(t, custom{inner})
		for _, s := range []journal.Store{counting, unwrapping{counting}} {
			api := newCostAPI(t, s)
			for i, path := range paths(bob, long) {
				_, few := api.do("GET", paths(ann, short)[i])
				got, many := api.do("GET", path)
				if len(many.statements) > len(few.statements) {
					t.Errorf("%T: %s took %d statements, but %d for a short conversation:\n%s",
						s, path, len(many.statements), len(few.statements), strings.Join(many.statements, "\n"))
				}
				if strings.Contains(path, "export") {
					expect(t, "exported records", strings.Count(got, `{"type":"record"`), 33*4+4*2)
					expect(t, "exported histories", strings.Count(got, `{"type":"history"`), 0)
					continue
				}
				want, _ := reference.do("GET", path)
				expect(t, fmt.Sprintf("%T: %s", s, path), got, want)
			}
		}
	})
}

// incompressible returns a random text whose stored size is more than half of its length.
func incompressible(length int) string {
	var text strings.Builder
	for text.Len() < length {
		text.WriteString(rand.Text())
	}
	return text.String()
}

func TestReadAhead_ReturnsWhatSingleReadsDo(t *testing.T) {
	eachKindOfStore(t, func(t *testing.T, l *location, counting *countingStore, inner sqlStore) {
		var ids []string
		add := func(id string, entries ...journal.Entry) {
			check(write(t, inner, id, 0, epoch, append([]journal.Entry{followUp(1)}, entries...)...))
			ids = append(ids, id)
		}
		for i := range 12 {
			add(fmt.Sprint("medium", i), journal.ModelCallFinished{Text: incompressible(60 << 10)}, completed)
		}
		add("large", journal.ModelCallFinished{Text: incompressible(200 << 10)}, completed)
		add("long", append(slices.Repeat([]journal.Entry{journal.ModelCallFinished{}}, 300), completed)...)
		add("expanding", append(slices.Repeat([]journal.Entry{journal.ModelCallFinished{Text: strings.Repeat("a", 60<<10)}}, 20), completed)...)
		add("unfinished")
		add("damaged", completed)
		add("deleted", completed)
		ids = append(ids, "unknown", "not\x00storable")
		must(l.Exec(`DELETE FROM records WHERE seq = 1 AND run = (SELECT id FROM runs WHERE run_id = 'damaged')`))

		spent := &cost{}
		ctx := runlog.WithReadAhead(spent.in(t.Context()), ids)
		describe := func(ctx context.Context, id string, after int64) string {
			records, more, err := counting.ReadPage(ctx, id, after, journal.DetailOutline)
			return fmt.Sprint(records, more, err)
		}
		for _, id := range ids {
			switch id {
			case "unfinished":
				check(write(t, inner, id, 1, epoch, completed))
			case "deleted":
				must(inner.DeleteRun(t.Context(), id))
				continue
			}
			for _, after := range []int64{0, 1, 1000} {
				if describe(ctx, id, after) != describe(t.Context(), id, after) {
					t.Errorf("%q differs after record %d", id, after)
				}
			}
		}
		// The medium Runs have more than twice the size of a group, so they must not all be held.
		groups := 0
		for _, statement := range spent.statements {
			if strings.HasPrefix(statement, "SELECT run_id, seq") {
				groups++
			}
		}
		if groups < 2 || groups > 4 {
			t.Errorf("the Runs were read in %d groups, want 2 to 4", groups)
		}
	})
}

func TestReadAhead_DoesNotCallADeletedRunCorrupt(t *testing.T) {
	t.Parallel()
	s := openSQLite(t)
	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		check(write(t, s, id, 0, epoch, start("acme", "the Spec of "+id), completed))
	}
	ctx := runlog.WithReadAhead(t.Context(), ids)
	must(s.Read(ctx, "a", 0))
	must(s.DeleteRun(ctx, "b"))
	expect(t, "records of the deleted Run", len(must(s.Read(ctx, "b", 0))), 0)
}

// A search by conversation fails in a journal that has not been migrated or indexed yet, whose Runs can still be read.
func TestReadAhead_IsSkippedIfItsSearchFails(t *testing.T) {
	t.Parallel()
	counting, inner := openCounting(sqliteLocation(t), false)
	ids := writeLongChat(t, inner, ann, 5, false)
	last := ids[len(ids)-1]
	hasSearched := false
	spent := &cost{before: func(statement string) error {
		if !strings.Contains(statement, "AS members") {
			return nil
		}
		hasSearched = true
		return errors.New("no such column: conversation")
	}}
	got := must(evalcase.Export(spent.in(t.Context()), counting, last))
	want := must(evalcase.Export(t.Context(), counting, last))
	expect(t, "the case", string(got), string(want))
	expect(t, "whether it has searched", hasSearched, true)
}

// deletionLog returns the targets of the audit records with an action, oldest first.
func deletionLog(t *testing.T, s journal.Store, action string) (targets []string) {
	for _, record := range slices.Backward(must(s.(journal.AdminStore).AuditRecords(t.Context(), "acme", math.MaxInt64, 1000))) {
		if record.Action == action {
			targets = append(targets, record.Target)
		}
	}
	return targets
}

func reversed(ids []string) []string {
	ids = slices.Clone(ids)
	slices.Reverse(ids)
	return ids
}

func TestDeleteConversation_IsLinearAndInBatches(t *testing.T) {
	eachKindOfStore(t, func(t *testing.T, l *location, counting *countingStore, inner sqlStore) {
		const length = 72
		ids := writeLongChat(t, inner, ann, length, true)
		_, spent := newCostAPI(t, counting).do("DELETE", "/v1/conversations/"+ids[0])
		// Each Run has two audit records and a marker, and each of its two messages takes up to four statements.
		if len(spent.statements) > 14*length || spent.commits > length/3 {
			t.Errorf("the deletion took %d statements and %d commits", len(spent.statements), spent.commits)
		}
		l.expectEmpty(t)
		for _, action := range []string{"run.delete.started", "run.delete"} {
			expect(t, action, fmt.Sprint(deletionLog(t, inner, action)), fmt.Sprint(reversed(ids)))
		}
		for i, id := range ids {
			isDerived := i > 0 && i%8 != 6
			expect(t, fmt.Sprint("the marker of Run ", i), must(runstore.WasDeleted(t.Context(), inner, "acme", id)), isDerived)
		}

		// The real PostgreSQL store sends the statements of a batch in one round trip.
		ids = writeLongChat(t, inner, ann, 4, false)
		newCostAPI(t, inner).do("DELETE", "/v1/conversations/"+ids[0])
		l.expectEmpty(t)
		expect(t, "recorded deletions", len(deletionLog(t, inner, "run.delete")), length+len(ids))
		expect(t, "the last marker", must(runstore.WasDeleted(t.Context(), inner, "acme", ids[3])), true)
	})
}

// archiving is a wrapper with its own DeleteRun method, which a batch must not bypass.
type archiving struct {
	unwrapping
	journal.Deleter
	deleted *[]string
}

func (a archiving) DeleteRun(ctx context.Context, id string) (bool, error) {
	*a.deleted = append(*a.deleted, id)
	return a.Deleter.DeleteRun(ctx, id)
}

func TestDeletion_OfSingleRunsIsLinear(t *testing.T) {
	t.Parallel()
	eachWay := map[string]func(api costAPI, ids []string) (statements int){
		"a wrapper's DeleteRun": func(api costAPI, ids []string) int {
			_, spent := api.do("DELETE", "/v1/conversations/"+ids[0])
			return len(spent.statements)
		},
		"a request for each Run": func(api costAPI, ids []string) (statements int) {
			for _, id := range reversed(ids) {
				_, spent := api.do("DELETE", "/v1/runs/"+id)
				statements += len(spent.statements)
			}
			return statements
		},
	}
	counting, inner := openCounting(sqliteLocation(t), false)
	var deleted []string
	api := newCostAPI(t, archiving{unwrapping{counting}, counting, &deleted})
	for way, deleteAll := range eachWay {
		// A branch has a random ID, at which the search for a successor stops. So these Runs are one line.
		measure := func(length int) int {
			ids := []string{"run_" + rand.Text()}
			for i := range length {
				started := startAs(ann, "crm")
				if i > 0 {
					started.Conversation = ids[0]
					started.Follows = ids[i-1]
					ids = append(ids, runlog.NextID(ids[i-1]))
				}
				end := []journal.RunFinished{completed, {State: journal.StateFailed}, {State: journal.StateAborted}}[i%3]
				check(write(t, inner, ids[i], 0, minute(i), started, end))
			}
			deleted = nil
			statements := deleteAll(api, ids)
			expect(t, way+": deleted", fmt.Sprint(deleted), fmt.Sprint(reversed(ids)))
			return statements
		}
		if few, many := measure(6), measure(24); many > 4*few+4 { // one in 16 markers sweeps the notes
			t.Errorf("%s: 6 Runs took %d statements, and 24 took %d", way, few, many)
		}
	}
}

func TestDeleteConversation_LeavesAShorterOneIfInterrupted(t *testing.T) {
	t.Parallel()
	const length = 40
	errDown := errors.New("the database is down")
	failNth := func(prefix string, n int, times int) func(string) error {
		return func(statement string) error {
			if strings.HasPrefix(statement, prefix) {
				n--
				if n <= 0 && n > -times {
					return errDown
				}
			}
			return nil
		}
	}
	const deleteRuns = "DELETE FROM psych_journal.runs"
	for name, test := range map[string]struct {
		interrupt             func(t *testing.T, s sqlStore, l *location, ids []string) func(string) error
		status                int
		remain, failedRecords int
	}{
		"the second batch fails": {
			func(*testing.T, sqlStore, *location, []string) func(string) error { return failNth(deleteRuns, 2, 2) },
			http.StatusInternalServerError, 8, 8,
		},
		"only single Runs fit on the disk": {
			func(*testing.T, sqlStore, *location, []string) func(string) error { return failNth(deleteRuns, 1, 1) },
			http.StatusOK, 0, 0,
		},
		"the attempt cannot be recorded": {
			func(*testing.T, sqlStore, *location, []string) func(string) error {
				return failNth("INSERT INTO psych_journal.audit", 5, 1)
			},
			http.StatusInternalServerError, length, 0,
		},
		"a newer release has written a Run": {
			func(_ *testing.T, _ sqlStore, l *location, ids []string) func(string) error {
				must(l.Exec(`UPDATE runs SET format = 9999 WHERE run_id = $1`, ids[10]))
				return nil
			},
			http.StatusServiceUnavailable, 11, 3,
		},
		"a message is queued after the first batch": {
			func(t *testing.T, s sqlStore, _ *location, ids []string) func(string) error {
				hasArrived := false
				return func(statement string) error {
					if strings.HasPrefix(statement, "PRAGMA wal_checkpoint") && !hasArrived {
						hasArrived = true
						late := startAs(ann, "crm")
						late.Conversation = ids[0]
						late.Follows = ids[7]
						late.Queued = true
						check(write(t, s, "late", 0, minute(length), late, runstore.QueueWait(ids[7], minute(1e6))))
					}
					return nil
				}
			},
			http.StatusConflict, 8, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := sqliteLocation(t)
			counting, inner := openCounting(l, false)
			ids := writeLongChat(t, inner, ann, length, true)
			spent := &cost{before: test.interrupt(t, inner, l, ids)}
			response := newCostAPI(t, counting).try(spent, "DELETE", "/v1/conversations/"+ids[0])
			expect(t, "the status of "+response.Body.String(), response.Code, test.status)
			left := runlog.IDs(must(inner.Search(t.Context(), journal.Filter{Kind: journal.KindAgent})))
			left = slices.DeleteFunc(left, func(id string) bool { return id == "late" })
			expect(t, "remaining Runs", fmt.Sprint(left), fmt.Sprint(reversed(ids[:test.remain])))
			expect(t, "recorded deletions", fmt.Sprint(deletionLog(t, inner, "run.delete")), fmt.Sprint(reversed(ids[test.remain:])))
			expect(t, "recorded failures", len(deletionLog(t, inner, "run.delete.failed")), test.failedRecords)
			expect(t, "recorded attempts", len(deletionLog(t, inner, "run.delete.started")), length-test.remain+test.failedRecords)
		})
	}
}

func TestIsolation_DeleteConversationNeedsItsOwnerOrAnAdmin(t *testing.T) {
	t.Parallel()
	s := openSQLite(t)
	ids := writeLongChat(t, s, ann, 3, false)
	admin := newCostAPI(t, s).runtime.Admin()
	tenant := messages.Scope{Tenant: "acme"}
	globex := messages.Scope{Tenant: "globex", Principal: "ann"}
	for _, caller := range []access.Caller{
		{Scope: bob}, {Scope: bob, Roles: []access.Role{access.Approver}}, {Scope: tenant}, {Scope: globex}, {Scope: globex, Roles: []access.Role{access.Admin}},
	} {
		err := admin.As(caller).DeleteConversation(t.Context(), ann, ids[0])
		expect(t, fmt.Sprint("the error of ", caller.Scope), failure.KindOf(err), failure.KindAccessDenied)
		for _, owner := range []messages.Scope{caller.Scope, tenant, {}} {
			_ = admin.As(caller).DeleteConversation(t.Context(), owner, ids[0])
		}
	}
	if admin.As(access.Caller{Scope: ann}).DeleteConversation(t.Context(), ann, "") == nil {
		t.Error("an empty ID was accepted")
	}
	expect(t, "remaining Runs", len(must(s.Search(t.Context(), journal.Filter{}))), len(ids))

	backend := &access.Caller{Scope: messages.Scope{Tenant: "acme", Principal: "backend"}}
	check(admin.As(access.Caller{Scope: ann, Via: backend}).DeleteConversation(t.Context(), ann, ids[0]))
	records := must(s.AuditRecords(t.Context(), "acme", math.MaxInt64, 100))
	expect(t, "audit records", len(records), 2*len(ids))
	for _, record := range records {
		expect(t, "the detail of "+record.Action, record.Detail, "via backend")
	}
}
