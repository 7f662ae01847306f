package trust

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Reader finds the sources of calls in a journal. Its reads are charged to the context's memory account.
type Reader struct {
	Store journal.Store
	Rules gate.Rules
	// Cache holds the indexes of recent conversations. It may be nil.
	Cache *memory.Budget
	// Sessions lists the calls of gateway clients. If it is nil, each such call is alone in its session.
	Sessions Sessions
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
	// Until, if not zero, excludes what the other calls of a gateway session recorded later.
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
}

// with calls use with the locked slot of a name. use returns the slot's new size.
func (r Reader) with(ctx context.Context, at Position, name string, use func(*slot) (bytes int)) error {
	cache, scope := memory.Cache[cacheKey, *slot]{Budget: r.Cache}, memory.Scope(at.Run.Scope)
	key := cacheKey{name, strings.Join(r.Rules.TrustedTools(), " ")}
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
	bytes := use(s)
	if _, kept := cache.Get(scope, key); kept { // an erasure may have dropped it
		cache.Put(scope, key, s, int64(bytes))
	}
	return nil
}

// View returns the sources of a call.
func (r Reader) View(ctx context.Context, at Position) (view *View, err error) {
	if at.Run.Client != "" {
		return r.sessionView(ctx, at)
	}
	name := at.RunID
	if at.Run.Parent == nil {
		name = cmp.Or(at.Run.Conversation, name)
	}
	locking := r.with(ctx, at, name, func(s *slot) (bytes int) {
		if err = r.advance(ctx, s, at); err == nil {
			view, err = s.line.view(at)
		}
		if s.line != nil {
			_, bytes = s.line.ledger.size()
			bytes += len(s.line.tip.spec.instructions) + postingBytes*len(s.line.counts)
		}
		return bytes
	})
	return view, cmp.Or(locking, err)
}

// line is the ledger of a Run and of the Runs that it follows or retries.
type line struct {
	ledger *ledger
	// parent is set for a sub-agent. relayed then describes the root of its tree.
	parent  *View
	relayed bool
	tip     cursor
	// counts holds the number of entries after each record of the tip's Run. turns and children hold the same for the start
	// of each of its turns and sub-agents.
	counts   []int
	turns    map[int]int
	children map[string]int
}

func (l *line) isAt(id string, startedAt time.Time) bool {
	return l != nil && l.tip.id == id && l.tip.startedAt.Sub(startedAt).Abs() < time.Millisecond // the ID of a deleted Run can be reused
}

func (l *line) moveTo(id string) {
	l.tip, l.counts, l.turns, l.children = cursor{id: id, spec: l.tip.spec, relayed: l.relayed}, nil, map[int]int{}, map[string]int{}
}

func (l *line) view(at Position) (*View, error) {
	n, found := l.turns[at.Turn]
	if at.child != "" {
		n, found = l.children[at.child]
	} else if at.Turn == 0 && len(l.counts) > 0 {
		n, found = l.counts[min(int(at.Seq), len(l.counts))-1], true
	}
	if !found {
		return nil, fmt.Errorf("the journal of run %s does not reach the call", at.RunID)
	}
	return &View{parent: l.parent, ledger: l.ledger, n: n, instructions: l.tip.spec.instructions}, nil
}

// advance makes a slot's line contain the stored records of at's Run. After an error, it can be called again.
func (r Reader) advance(ctx context.Context, s *slot, at Position) error {
	ids, oldest := []string{at.RunID}, at
	for visited := map[string]bool{at.RunID: true}; !s.line.isAt(oldest.RunID, oldest.StartedAt); {
		id := cmp.Or(oldest.Run.Retries, oldest.Run.Follows)
		earlier, err := r.start(ctx, id)
		if err != nil {
			return err
		}
		// A later Run with the same ID is not the one that was followed. Clocks may differ, so the conversation decides.
		if earlier.Run == nil || visited[id] || earlier.Run.Scope != at.Run.Scope ||
			earlier.Run.Conversation != "" && earlier.Run.Conversation != at.Run.Conversation {
			fresh, err := r.newLine(ctx, oldest)
			if err != nil {
				return err
			}
			s.line = fresh
			break
		}
		ids, oldest, visited[id] = append(ids, id), earlier, true
	}
	for _, id := range slices.Backward(ids) {
		if id != s.line.tip.id {
			s.line.moveTo(id)
		}
		if err := r.read(ctx, s.line); err != nil {
			return err
		}
	}
	return nil
}

// start returns the position of a Run's first record. Its Run is nil if the store has no such Run.
func (r Reader) start(ctx context.Context, id string) (Position, error) {
	if id == "" {
		return Position{}, nil
	}
	defer memory.Mark(ctx)()
	record, err := runlog.One(ctx, r.Store, id, 1, journal.DetailOutline)
	if started, ok := record.Entry.(journal.RunStarted); ok {
		return Position{RunID: id, Run: &started, StartedAt: record.At}, nil
	}
	return Position{}, unlessDeleted(err)
}

// newLine returns a line that is about to read the first Run of a conversation that the store still has.
func (r Reader) newLine(ctx context.Context, first Position) (*line, error) {
	l := &line{ledger: &ledger{}}
	if link := first.Run.Parent; link != nil {
		parent, err := r.start(ctx, link.RunID)
		if parent.child = first.RunID; parent.Run == nil {
			return nil, cmp.Or(err, runlog.UnknownRun(link.RunID))
		}
		if l.parent, err = r.View(ctx, parent); err != nil {
			return nil, err
		}
		root, err := r.start(ctx, link.Root)
		if err != nil {
			return nil, err
		}
		l.relayed = root.Run == nil || Relayed(root.Run)
	}
	l.moveTo(first.RunID)
	l.tip.spec.update(first.Run)
	evaluation := storeext.Find[Evaluation](r.Store)
	if run := first.Run; run.Parent != nil || run.Follows == "" && run.Retries == "" && run.Imported == 0 && evaluation == nil {
		return l, nil
	}
	for record, err := range runlog.Each(ctx, r.Store, first.RunID, 0, journal.DetailAbridged) {
		var history []model.Message
		switch e := record.Entry.(type) {
		case journal.RunStarted:
			history = e.History
		case journal.HistoryJoined:
			history = e.History
		case journal.TurnStarted:
			return l, nil
		default:
			if err != nil {
				return nil, err
			}
		}
		for _, e := range r.inherited(history, evaluation, l.tip.spec.kinds) {
			l.ledger.add(e)
		}
	}
	return l, nil
}

// read adds the new records of a line's last Run.
func (r Reader) read(ctx context.Context, l *line) error {
	for !l.tip.finished {
		// A page is released before a sub-agent's records are read, so that one read never waits for the other's memory.
		release := memory.Mark(ctx)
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
