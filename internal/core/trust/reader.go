package trust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// Reader finds the sources of calls in a journal. Its reads are charged to the context's memory account.
type Reader struct {
	Store journal.Store
	Rules gate.Rules
	// Cache holds the indexes of recent conversations. It may be nil.
	Cache *membudget.Budget
	// Sessions holds the lists of the calls of gateway clients. If it is nil, each such call is alone in its session.
	Sessions journal.NoteStore
}

// Position is the place of a call in its Run.
type Position struct {
	RunID     string
	Run       *journal.RunStarted
	StartedAt time.Time
	// Turn is set for a call of the model or a client, which has the sources that preceded that turn. A program's call has
	// those up to the record Seq.
	Turn int
	Seq  int64
	// Until, if not zero, excludes what parallel sub-agents or the other calls of a gateway session recorded later.
	Until time.Time

	// child is set for the call that started the sub-agent with this ID.
	child string
}

// PositionOf returns the position of a call in the current turn of a Run. program is the ID of the call whose program
// made it, or "".
func PositionOf(run *journal.State, program string) Position {
	at := Position{RunID: run.RunID, Run: run.Started, StartedAt: run.StartedAt, Seq: run.Seq}
	if program == "" {
		at.Turn = run.Turn
	}
	return at
}

// Lazily returns the sources that view returns when a value is first looked up.
func Lazily(view func() (*View, error)) gate.Sources {
	view = sync.OnceValues(view)
	return func(text string, isNumber bool) (gate.Finding, error) {
		found, err := view()
		if err != nil {
			return gate.Finding{}, fmt.Errorf("cannot read the conversation's sources: %w", err)
		}
		return found.Find(text, isNumber), nil
	}
}

// Sources returns the sources of a call. It reads nothing until a value is looked up.
func (r Reader) Sources(ctx context.Context, at Position) gate.Sources {
	return Lazily(func() (*View, error) { return r.View(ctx, at) })
}

// cacheKey identifies a conversation, a sub-agent's Run or a gateway session, under one list of trusted tools.
type cacheKey struct{ name, trustedTools string }

// slot is a cached index. Its fields belong to the holder of lock, which is a channel because that holder does I/O.
type slot struct {
	lock    chan struct{}
	line    *line
	session *session
	// branches describes the Runs of line's conversation that are not on line.
	branches branches
	// oldest is the ID of the index's first Run, and audited is that of the last audit record that was checked for deletions.
	oldest  string
	audited int64
}

func (s *slot) size() (bytes int) {
	if s.line != nil {
		_, bytes = s.line.ledger.size()
		bytes += len(s.line.tip.spec.instructions) + postingBytes*len(s.line.counts)
		bytes += entryBytes*len(s.line.ends) + s.branches.size()
	} else if s.session != nil {
		_, bytes = s.session.ledger.size()
		bytes += entryBytes * (len(s.session.ids) + 4*len(s.session.open))
	}
	return bytes
}

// with calls use with the locked slot of a call.
func (r Reader) with(ctx context.Context, at Position, use func(*slot) error) error {
	cache := membudget.Cache[cacheKey, *slot]{Budget: r.Cache}
	scope := membudget.Scope(at.Run.Scope)
	key := cacheKey{at.RunID, strings.Join(r.Rules.TrustedTools(), " ")}
	if r.hasSession(at.Run) {
		key.name = at.Run.Spec + "/" + at.Run.ClientSession
	} else if at.Run.Parent == nil {
		key.name = cmp.Or(at.Run.Conversation, at.RunID)
	}
	s, found := cache.Get(scope, key)
	if !found {
		s = &slot{lock: make(chan struct{}, 1)}
		cache.Put(scope, key, s, 0)
	}
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := use(s)
	if _, kept := cache.Get(scope, key); kept { // an erasure may have dropped it
		cache.Put(scope, key, s, int64(s.size()))
	}
	return err
}

// View returns the sources of a call.
func (r Reader) View(ctx context.Context, at Position) (view *View, _ error) {
	read := r.lineView
	if at.Run.Client != "" {
		read = r.sessionView
	}
	err := r.with(ctx, at, func(s *slot) (err error) {
		if err = r.dropIfDeleted(ctx, s, at.Run.Scope.Tenant); err == nil {
			view, err = read(ctx, s, at)
		}
		return err
	})
	if err == nil && at.child == "" && len(r.Rules.TrustedTools()) > 0 {
		err = r.addConcurrent(ctx, view, at.Until)
	}
	return view, err
}

// dropIfDeleted empties a slot if any process may have deleted one of its Runs, so that a cached index never differs from a
// new one. Retention and erasure delete the oldest Run first, and every other deletion has an audit record.
func (r Reader) dropIfDeleted(ctx context.Context, s *slot, tenant string) (err error) {
	const recent = 8
	var unseen []journal.AuditRecord
	if audit := storeext.Find[journal.AdminStore](r.Store); audit != nil {
		if unseen, err = audit.AuditRecords(ctx, tenant, math.MaxInt64, recent); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		unseen = slices.DeleteFunc(unseen, func(record journal.AuditRecord) bool { return record.ID <= s.audited })
	}
	deleted := len(unseen) == recent || slices.ContainsFunc(unseen, func(record journal.AuditRecord) bool { return strings.HasPrefix(record.Action, "run.delete") })
	if !deleted && s.oldest != "" {
		found, err := r.Store.Runs(ctx, journal.Query{RunID: s.oldest, Limit: 1})
		if err != nil {
			return err
		}
		deleted = len(found) == 0
	}
	if deleted {
		s.line = nil
		s.session = nil
		s.branches = branches{}
		s.oldest = ""
	}
	if len(unseen) > 0 {
		s.audited = unseen[0].ID
	}
	return nil
}

// line is the ledger of a Run and of the Runs that it follows or retries.
type line struct {
	ledger *ledger
	// parent is set for a sub-agent.
	parent *View
	tip    cursor
	// counts holds the number of entries after each record of the tip's Run. turns and children hold the same for the start
	// of each of its turns and sub-agents.
	counts   []int
	turns    map[int]int
	children map[string]int
	// ends holds the number of entries after each Run of the line that precedes the tip's.
	ends map[string]int
}

func (l *line) isAt(id string, startedAt time.Time) bool {
	return l != nil && l.tip.id == id && l.tip.startedAt.Sub(startedAt).Abs() < time.Millisecond // the ID of a deleted Run can be reused
}

func (l *line) moveTo(id string) {
	if l.tip.id != "" {
		l.ends[l.tip.id], _ = l.ledger.size()
	}
	l.tip = cursor{id: id, spec: l.tip.spec}
	l.counts = nil
	l.turns = map[int]int{}
	l.children = map[string]int{}
}

// lineView adds the stored records of at's Run to a slot's line. After an error, it can be called again.
func (r Reader) lineView(ctx context.Context, s *slot, at Position) (*View, error) {
	ids := []string{at.RunID}
	oldest := at
	for visited := map[string]bool{at.RunID: true}; !s.line.isAt(oldest.RunID, oldest.StartedAt); {
		id := cmp.Or(oldest.Run.Retries, oldest.Run.Follows)
		earlier, err := r.start(ctx, id)
		if err != nil {
			return nil, err
		}
		// A later Run with the same ID is not the one that was followed. Clocks may differ, so the conversation decides.
		otherConversation := earlier.Run != nil && earlier.Run.Conversation != "" && earlier.Run.Conversation != at.Run.Conversation
		if earlier.Run == nil || visited[id] || earlier.Run.Scope != at.Run.Scope || otherConversation {
			if s.line, err = r.newLine(ctx, oldest); err != nil {
				return nil, err
			}
			s.oldest = oldest.RunID
			if s.line.parent != nil {
				s.oldest = s.line.parent.oldest
			}
			break
		}
		ids = append(ids, id)
		oldest = earlier
		visited[id] = true
	}
	l := s.line
	for _, id := range slices.Backward(ids) {
		if id != l.tip.id {
			l.moveTo(id)
		}
		if err := r.read(ctx, l); err != nil {
			return nil, err
		}
	}
	n, found := l.turns[at.Turn]
	if at.child != "" {
		n, found = l.children[at.child]
	} else if at.Turn == 0 && len(l.counts) > 0 {
		n = l.counts[min(int(at.Seq), len(l.counts))-1]
		found = true
	}
	if !found {
		return nil, fmt.Errorf("the journal of run %s does not reach the call", at.RunID)
	}
	elsewhere, err := r.branchArguments(ctx, s, at)
	if err != nil {
		return nil, err
	}
	return &View{
		parent:       l.parent,
		ledger:       l.ledger,
		n:            n,
		instructions: l.tip.spec.instructions,
		runID:        at.RunID,
		oldest:       s.oldest,
		elsewhere:    elsewhere,
	}, nil
}

// start returns the position of a Run's first record. Its Run is nil if the store has no such Run.
func (r Reader) start(ctx context.Context, id string) (Position, error) {
	if id == "" {
		return Position{}, nil
	}
	defer membudget.Mark(ctx)()
	record, err := runlog.One(ctx, r.Store, id, 1, journal.DetailOutline)
	if started, ok := record.Entry.(journal.RunStarted); ok {
		return Position{RunID: id, Run: &started, StartedAt: record.At}, nil
	}
	return Position{}, unlessDeleted(err)
}

// newLine returns a line that is about to read the first Run of a conversation that the store still has.
func (r Reader) newLine(ctx context.Context, first Position) (*line, error) {
	l := &line{ledger: &ledger{}, ends: map[string]int{}}
	if link := first.Run.Parent; link != nil {
		parent, err := r.start(ctx, link.RunID)
		parent.child = first.RunID
		if parent.Run == nil {
			return nil, cmp.Or(err, runlog.UnknownRun(link.RunID))
		}
		if l.parent, err = r.View(ctx, parent); err != nil {
			return nil, err
		}
	}
	l.moveTo(first.RunID)
	l.tip.spec.update(ctx, first.Run)
	evaluation := storeext.Find[Evaluation](r.Store)
	run := first.Run
	hasHistory := run.Follows != "" || run.Retries != "" || run.Imported != 0
	if run.Parent != nil || (!hasHistory && evaluation == nil) {
		return l, nil
	}
	for record, err := range runlog.Each(ctx, r.Store, first.RunID, 0, journal.DetailAbridged) {
		switch e := record.Entry.(type) {
		case journal.RunStarted:
			r.inherit(l, e.History, evaluation)
		case journal.HistoryJoined:
			r.inherit(l, e.History, evaluation)
		case journal.TurnStarted:
			return l, nil
		case nil:
			return nil, err
		}
	}
	return l, nil
}

// read adds the new records of a line's last Run.
func (r Reader) read(ctx context.Context, l *line) error {
	for !l.tip.finished {
		// A page is released before a sub-agent's records are read, so that one read never waits for the other's memory.
		release := membudget.Mark(ctx)
		page, more, err := runlog.Page(ctx, r.Store, l.tip.id, l.tip.seq, journal.DetailJSON)
		release()
		for i := 0; i < len(page) && err == nil; i++ {
			err = r.apply(ctx, l, page[i])
		}
		if err != nil || !more || len(page) == 0 {
			return err
		}
	}
	return nil
}

func (r Reader) apply(ctx context.Context, l *line, record journal.Record) error {
	added, err := r.step(ctx, &l.tip, record)
	if err != nil {
		return err
	}
	for _, e := range added {
		l.ledger.add(e)
	}
	n, _ := l.ledger.size()
	l.counts = append(l.counts, n)
	if turn, ok := record.Entry.(journal.TurnStarted); ok {
		l.turns[turn.Turn] = n
	} else if call, ok := record.Entry.(journal.ToolCallStarted); ok && call.Child != "" {
		l.children[call.Child] = n
	}
	return nil
}

func unlessDeleted(err error) error {
	if errors.Is(err, runlog.ErrUnknownRun) {
		return nil
	}
	return err
}
