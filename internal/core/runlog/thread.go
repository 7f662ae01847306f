package runlog

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// ThreadLabel is the metadata key under which the Run of a chat message has the name of its thread. The built-in stores
// also find a Run under this key by its [journal.RunStarted.Thread].
const ThreadLabel = "psych.thread"

// threadOverlap is how much earlier than requested [Thread.Runs] starts to look. A Run can be found only a moment after its
// start time, and the clocks of processes differ.
const threadOverlap = 10 * time.Second

// Thread identifies a chat by its client's name for it. A chat may consist of several conversations: if a client without
// message IDs edits the first message, nothing distinguishes that from a request for a title, so it starts another
// conversation. For the tool calls that they have made, those conversations count as branches of each other.
type Thread struct {
	Scope      messages.Scope
	Spec, Name string
}

// ThreadOf returns the thread of a root Run. Its Name is "" if the Run has none.
func ThreadOf(started *journal.RunStarted) Thread {
	return Thread{
		Scope: started.Scope,
		Spec:  started.Spec,
		Name:  cmp.Or(started.Thread, started.Metadata[ThreadLabel]), // older releases have only the label
	}
}

// Runs lists the root Runs of a thread, newest first, until it has at least limit of them. If since is not zero, it may
// omit those that could already be found at that time.
func (t Thread) Runs(ctx context.Context, searcher journal.Searcher, since time.Time, limit int) (runs []journal.RunInfo, _ error) {
	const firstPage = 100
	filter := journal.Filter{
		Query:    journal.Query{Tenant: t.Scope.Tenant, Limit: firstPage},
		Metadata: map[string]string{ThreadLabel: t.Name},
	}
	if !since.IsZero() {
		filter.Since = since.Add(-threadOverlap)
	}
	isOther := func(run journal.RunInfo) bool {
		return run.Scope != t.Scope || run.Spec != t.Spec || run.Kind != journal.KindAgent
	}
	for {
		page, err := searcher.Search(ctx, filter)
		if err != nil {
			return nil, err
		}
		isLast := len(page) < filter.Limit
		if !isLast {
			filter.Before = page[len(page)-1].RunID
		}
		runs = append(runs, slices.DeleteFunc(page, isOther)...)
		if isLast || len(runs) >= limit {
			return runs, nil
		}
		// A SQL store limits how many searches with several filters run concurrently, so the first page uses only the
		// name. That page is full, possibly because many users have a thread of this name, so now narrow the search.
		filter.Principal = t.Scope.Principal
		filter.Spec = t.Spec
		filter.Kind = journal.KindAgent
		filter.Limit = MaxRoster
	}
}
