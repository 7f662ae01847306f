package conversation

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// ErrUnknown is the cause of the error for a conversation that does not exist, or belongs to another Scope.
var ErrUnknown = errors.New("unknown conversation")

func unknown(id string) error {
	return failure.New(failure.KindInvalidArguments, "there is no conversation "+id, ErrUnknown)
}

// maxLine is the maximum number of Runs that [Line] returns. It omits older ones.
const maxLine = 1000

// Line returns the IDs of the Runs whose history the next message continues, oldest first. Line starts at the
// conversation's newest Run, and goes back from each Run to the one that it follows or retries. So the result omits
// other branches. Line also omits Runs that ended while they were queued, and it stops at a deleted Run.
func Line(ctx context.Context, store journal.Store, searcher journal.Searcher, conversation string) ([]string, error) {
	head, err := newest(ctx, searcher, messages.Scope{}, conversation)
	if head == nil {
		return nil, cmp.Or(err, unknown(conversation))
	}
	links, err := knownLinks(ctx, store, head)
	if err != nil {
		return nil, runstore.Failure(err)
	}
	// Each Run links to the one before it. A new Run can get the ID of a deleted one, so those links can form a cycle.
	// seen stops the loop then.
	line := []string{}
	seen := map[string]bool{}
	lookedUp := 0
	for id := head.RunID; id != "" && !seen[id] && len(line) < maxLine; {
		seen[id] = true
		if earlier, known := links[id]; known {
			line = append(line, id)
			id = earlier
			continue
		}
		// Usually only the first Run is read. If there are more, as behind a wrapper, there may be many.
		lookedUp++
		if lookedUp == readAheadAfter {
			ctx = runlog.WithReadAheadOf(ctx, store, earlierRuns(head, id))
		}
		started, err := runstore.Start(ctx, store, id)
		if err != nil {
			return nil, err
		}
		if started == nil {
			break
		}
		earlier := cmp.Or(started.Follows, started.Retries)
		withdrawn := false
		if started.Queued {
			summary, err := runstore.Find(ctx, store, id)
			if err != nil {
				return nil, err
			}
			withdrawn = summary == nil || runstore.Withdrawn(&summary.State)
		}
		if !withdrawn {
			line = append(line, id)
		}
		id = earlier
	}
	slices.Reverse(line)
	return line, nil
}

// readAheadAfter is the number of Runs that [Line] reads singly.
const readAheadAfter = 4

// earlierRuns returns the filter for the root Runs of a conversation that are older than the Run id.
func earlierRuns(head *journal.RunInfo, id string) journal.Filter {
	query := journal.Query{Tenant: head.Scope.Tenant, Before: id, Limit: maxLine}
	return journal.Filter{Query: query, Conversation: head.Conversation, Kind: journal.KindAgent}
}

// knownLinks returns the links between a conversation's Runs that the store can read in one query. It returns none if a
// wrapper of the store may change records as it reads them.
func knownLinks(ctx context.Context, store journal.Store, head *journal.RunInfo) (map[string]string, error) {
	if head.RunID == head.Conversation || !runlog.Abridges(store) {
		return nil, nil
	}
	return storeext.InternalOf(store).Links(ctx, head.Conversation, maxLine)
}

// Find is like [Service.Resolve], but fails with [ErrUnknown] if the scope has no such conversation.
func (s *Service) Find(ctx context.Context, scope messages.Scope, id string) (*journal.RunInfo, error) {
	head, err := s.Resolve(ctx, scope, id)
	if head == nil {
		return nil, cmp.Or(err, unknown(id))
	}
	return head, nil
}

// Newest returns the newest root Run of a conversation in scope, or nil if there is none. Unlike [Service.Resolve], it
// accepts only the conversation's own ID, not the ID of a later Run in it.
func (s *Service) Newest(ctx context.Context, scope messages.Scope, conversation string) (*journal.RunInfo, error) {
	return search(ctx, s.Features.Searcher, scope, "", conversation)
}

// Resolve returns the newest root Run of one of the scope's conversations, or nil. id is the ID of the conversation or
// of any of its root Runs.
func (s *Service) Resolve(ctx context.Context, scope messages.Scope, id string) (*journal.RunInfo, error) {
	return newest(ctx, s.Features.Searcher, scope, id)
}

// newest returns the newest root Run of a conversation in scope, or nil. id is the ID of the conversation or of any of
// its root Runs. The zero Scope matches all Scopes.
func newest(ctx context.Context, searcher journal.Searcher, scope messages.Scope, id string) (*journal.RunInfo, error) {
	head, err := search(ctx, searcher, scope, "", id)
	if head != nil || err != nil {
		return head, err
	}
	member, err := search(ctx, searcher, scope, id, "")
	if member == nil {
		return nil, err
	}
	return search(ctx, searcher, scope, "", member.Conversation)
}

// search returns the newest root Run in scope that matches both runID and conversation, or nil if there is none. An
// empty runID or conversation matches any Run, but if both are empty the result is nil. The zero Scope matches all
// Scopes.
func search(ctx context.Context, searcher journal.Searcher, scope messages.Scope, runID, conversation string) (*journal.RunInfo, error) {
	if runID == "" && conversation == "" {
		return nil, nil
	}
	found, err := searcher.Search(ctx, journal.Filter{
		Query: journal.Query{
			RunID:     runID,
			Tenant:    scope.Tenant,
			Principal: scope.Principal,
			Limit:     1,
		},
		Conversation: conversation,
		Kind:         journal.KindAgent,
	})
	if len(found) == 0 || (scope != (messages.Scope{}) && found[0].Scope != scope) {
		return nil, runstore.Failure(err)
	}
	return &found[0], nil
}
