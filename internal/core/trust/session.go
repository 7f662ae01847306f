package trust

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// Each call of a gateway client is a Run of its own, so a session needs a list of its Runs.

// MaxSessionCalls limits that list. The results of later calls are not trusted.
const MaxSessionCalls = 1000

// Sessions stores the lists of Runs of gateway sessions. A list only grows.
type Sessions interface {
	// Call returns the ID of the nth Run in the session of run, counted from 0, or "" if there are fewer.
	Call(ctx context.Context, run *journal.RunStarted, n int) (string, error)
	// Propose makes a Run the nth, unless another one is.
	Propose(ctx context.Context, run *journal.RunStarted, n int, id string) error
}

// Notes implements [Sessions] with one write-once note for each Run.
type Notes struct{ Store journal.NoteStore }

func noteName(run *journal.RunStarted, n int) string {
	return inventory.SessionCall.Name(run.Spec, run.ClientSession, strconv.Itoa(n))
}

// Call implements [Sessions].
func (s Notes) Call(ctx context.Context, run *journal.RunStarted, n int) (string, error) {
	id, err := s.Store.Note(ctx, run.Scope, noteName(run, n))
	return string(id), err
}

// Propose implements [Sessions].
func (s Notes) Propose(ctx context.Context, run *journal.RunStarted, n int, id string) error {
	return s.Store.PutNote(ctx, run.Scope, noteName(run, n), []byte(id), inventory.SessionCall.Lifetime)
}

// session is the ledger of a gateway session.
type session struct {
	ledger *ledger
	// ids is the known start of the session's list, and open holds those of its Runs that are not replayed to their end.
	ids  []string
	open []*cursor
	// pending holds what has been read but is not in the ledger yet, and pendingBytes the size of its results.
	pending      []event
	pendingBytes int
	spec         definition
}

type event struct {
	entry
	at time.Time
}

func (r Reader) hasSession(run *journal.RunStarted) bool {
	return r.Sessions != nil && run.ClientSession != ""
}

// withSession calls use with the session of a gateway call.
func (r Reader) withSession(ctx context.Context, at Position, use func(*session) error) (err error) {
	name := at.RunID
	if r.hasSession(at.Run) {
		name = at.Run.Spec + "/" + at.Run.ClientSession
	}
	locking := r.with(ctx, at, name, func(s *slot) int {
		if s.session != nil && len(s.session.ids) > 0 && r.hasSession(at.Run) {
			var first string
			if first, err = r.Sessions.Call(ctx, at.Run, 0); first != s.session.ids[0] { // the list has expired
				s.session = nil
			}
		}
		if s.session == nil {
			s.session = &session{ledger: &ledger{}}
		}
		if err == nil {
			err = use(s.session)
		}
		_, bytes := s.session.ledger.size()
		return bytes + entryBytes*(len(s.session.ids)+4*len(s.session.open))
	})
	return cmp.Or(locking, err)
}

func (s *session) add(id string) {
	s.ids, s.open = append(s.ids, id), append(s.open, &cursor{id: id})
}

// list reads the rest of a session's list.
func (r Reader) list(ctx context.Context, s *session, at Position) error {
	if !r.hasSession(at.Run) && len(s.ids) == 0 {
		s.add(at.RunID)
	}
	for r.hasSession(at.Run) && len(s.ids) <= MaxSessionCalls {
		id, err := r.Sessions.Call(ctx, at.Run, len(s.ids))
		if id == "" {
			return err
		}
		s.add(id)
	}
	return nil
}

// Join adds a gateway call to its session, unless it is there. The call must not be sent unless Join succeeds, because a
// later result could otherwise vouch for one of its arguments.
func (r Reader) Join(ctx context.Context, at Position) error {
	if !r.hasSession(at.Run) {
		return nil
	}
	return r.withSession(ctx, at, func(s *session) error {
		for ctx.Err() == nil {
			if err := r.list(ctx, s, at); err != nil || len(s.ids) > MaxSessionCalls || slices.Contains(s.ids, at.RunID) {
				return err
			}
			if err := r.Sessions.Propose(ctx, at.Run, len(s.ids), at.RunID); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
}

func (r Reader) sessionView(ctx context.Context, at Position) (view *View, _ error) {
	err := r.withSession(ctx, at, func(s *session) error {
		// Calls overlap, so a result may contain the arguments of a call that the first pass missed. The second one reads those.
		for _, withResults := range [...]bool{true, false} {
			if err := r.list(ctx, s, at); err != nil {
				return err
			}
			if err := r.readSession(ctx, s, at, withResults); err != nil {
				return err
			}
		}
		slices.SortStableFunc(s.pending, func(a, b event) int { return a.at.Compare(b.at) })
		for _, e := range s.pending {
			s.ledger.add(e.entry)
		}
		s.pending, s.pendingBytes, s.open = nil, 0, slices.DeleteFunc(s.open, func(c *cursor) bool { return c.finished })
		n, _ := s.ledger.size()
		view = &View{ledger: s.ledger, n: n}
		return nil
	})
	return view, err
}

// readSession reads the new records of a session's open Runs. Without withResults, it stops at each Run's next result.
func (r Reader) readSession(ctx context.Context, s *session, at Position, withResults bool) error {
	// latest is the latest start so far. A Run's texts follow the arguments of the Runs before it, even if clocks differ.
	var latest time.Time
	for _, c := range s.open {
		if c.finished {
			continue
		}
		if c.seq == 0 {
			c.spec = s.spec
		}
		for record, err := range runlog.Each(ctx, r.Store, c.id, c.seq, journal.DetailJSON) {
			if err = unlessDeleted(err); err != nil {
				return err
			}
			isFuture := c.id == at.RunID && record.Seq > at.Seq || !at.Until.IsZero() && record.At.After(at.Until)
			if record.Entry == nil || isFuture || !withResults && record.Entry.Type() == journal.TypeToolCallFinished {
				break
			}
			added, err := r.step(ctx, c, record)
			if err != nil {
				return err
			}
			if record.Entry.Type() == journal.TypeModelCallFinished && record.At.After(latest) {
				latest = record.At
			}
			s.hold(added, slices.MaxFunc([]time.Time{record.At, latest}, time.Time.Compare), c.id)
		}
		if c.seq > 0 {
			s.spec = c.spec
		} else if i := slices.Index(s.ids, c.id); i < len(s.ids)-maxUnstored {
			c.finished = true // it was deleted, or never stored
		}
	}
	return nil
}

// maxUnstored is the number of later calls after which a session no longer waits for the first record of a Run.
const maxUnstored = 200

func (s *session) hold(added []entry, at time.Time, runID string) {
	for _, e := range added {
		// The list has one Run more than counts. The arguments of the Runs after it are unknown, so nothing vouches from then on.
		if len(s.ids) > MaxSessionCalls && s.ids[MaxSessionCalls] == runID {
			e = entry{kind: argued, lost: true}
		}
		if s.pendingBytes += len(e.text); e.kind == argued || s.pendingBytes <= int(kinds)*maxKindBytes {
			s.pending = append(s.pending, event{e, at})
		}
	}
}

// Needed reports whether the calls of gateway sessions must be listed. hasPolicy means that a Go policy may ask for sources.
func Needed(rules gate.Rules, hasPolicy bool) bool {
	return len(rules.TrustedTools()) > 0 && (hasPolicy || rules.UsesTrust())
}
