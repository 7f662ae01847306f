package memory

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

var _ journal.Searcher = (*Store)(nil)

// Runs implements [journal.Store].
func (s *Store) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	return list(ctx, s, runindex.QueryFilter(query), (*log).summary)
}

// Search implements [journal.Searcher].
func (s *Store) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	return list(ctx, s, filter, (*log).info)
}

// SearchesWarnings implements [journal.WarningSearcher].
func (*Store) SearchesWarnings() {}

func list[T any](ctx context.Context, s *Store, filter journal.Filter, describe func(*log) T) ([]T, error) {
	if err := cmp.Or(ctx.Err(), runindex.CheckFilter(filter)); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	runs, err := s.search(filter)
	var found []T
	for _, run := range page(runs, filter) {
		found = append(found, describe(run))
	}
	return found, err
}

func page(runs []*log, filter journal.Filter) []*log {
	return runs[:min(len(runs), cmp.Or(filter.Limit, journal.DefaultLimit))]
}

// Conversations implements [journal.Searcher].
func (s *Store) Conversations(ctx context.Context, filter journal.Filter) ([]journal.Conversation, error) {
	if err := cmp.Or(ctx.Err(), runindex.CheckFilter(filter)); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	runs, err := s.searchLabelledConversations(filter)
	if err != nil {
		return nil, err
	}
	members := s.conversations()
	latest := slices.DeleteFunc(runs, func(run *log) bool {
		runs := members[run.conversation]
		return run.started().Client != "" || run.isChild() || runs[slices.IndexFunc(runs, func(l *log) bool { return !l.isChild() })] != run
	})
	var found []journal.Conversation
	for _, last := range page(latest, filter) {
		conversation := runindex.Conversation(last.info())
		for _, run := range members[conversation.ID] {
			info := run.info()
			conversation.Tokens += info.Tokens
			conversation.Cost += info.Cost
			if !run.isChild() {
				conversation.InputPreview = info.InputPreview
				conversation.StartedAt = info.StartedAt
				conversation.RunCount++
				conversation.Thread = cmp.Or(conversation.Thread, info.Metadata[runindex.ThreadLabel])
			}
		}
		found = append(found, conversation)
	}
	return found, nil
}

// searchLabelledConversations is like search, but filter.Metadata may match any Run of a result's conversation.
func (s *Store) searchLabelledConversations(filter journal.Filter) ([]*log, error) {
	if len(filter.Metadata) == 0 {
		return s.search(filter)
	}
	labelled := map[string]bool{}
	for _, run := range s.find(runindex.LabelledRuns(filter)) {
		labelled[run.conversation] = true
	}
	filter.Metadata = nil
	runs, err := s.search(filter)
	return slices.DeleteFunc(runs, func(run *log) bool { return !labelled[run.conversation] }), err
}

// conversations returns the Runs of each conversation, the last admitted first.
func (s *Store) conversations() map[string][]*log {
	members := map[string][]*log{}
	for _, run := range slices.SortedFunc(maps.Values(s.runs), func(a, b *log) int { return cmp.Compare(b.nth, a.nth) }) {
		members[run.conversation] = append(members[run.conversation], run)
	}
	return members
}

// conversationOf returns the conversation ID of a new Run.
func (s *Store) conversationOf(first journal.Record) string {
	started, _ := first.Entry.(journal.RunStarted)
	inherited := runindex.Parent(&started)
	if parent := s.runs[inherited]; parent != nil {
		inherited = parent.conversation
	}
	return cmp.Or(started.Conversation, inherited, first.RunID)
}

// Stats implements [journal.Searcher].
func (s *Store) Stats(ctx context.Context, filter journal.Filter, step time.Duration) ([]journal.Bucket, error) {
	series, err := runindex.NewSeries(filter, step)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	runs, err := s.search(filter)
	if err != nil {
		return nil, err
	}
	for _, run := range runs {
		info := run.info()
		if info.Draft && filter.Version != "" {
			continue
		}
		sample := runindex.Sample{
			Bucket:     int64(info.StartedAt.Round(0).Sub(filter.Since) / step),
			DurationMS: info.DurationMS,
			Runs:       1,
			Tokens:     info.Tokens,
			Cost:       info.Cost,
		}
		if info.Status.Ended() {
			sample.Finished = 1
		}
		if runindex.Failed(info) {
			sample.Failed = 1
		}
		series.Add(sample)
	}
	return series.Buckets(), nil
}

// search is like find for a filter whose Version may be abbreviated.
func (s *Store) search(filter journal.Filter) (_ []*log, err error) {
	filter.Version, err = runindex.ExpandVersion(filter.Version, func(previous string) (next string, _ error) {
		for _, run := range s.runs {
			started := run.started()
			isNearer := started.Version > previous && (next == "" || started.Version < next)
			if isNearer && accepts(filter.Tenant, started.Scope.Tenant) {
				next = started.Version
			}
		}
		return next, nil
	})
	if err != nil {
		return nil, err
	}
	return s.find(filter), nil
}

// find returns all Runs that match filter, newest first.
func (s *Store) find(filter journal.Filter) []*log {
	candidates := s.runs
	cursor := s.runs[filter.Before]
	if filter.RunID != "" {
		candidates = map[string]*log{filter.RunID: s.runs[filter.RunID]}
	}
	var found []*log
	for _, run := range candidates {
		if run == nil || !run.matches(filter) {
			continue
		}
		if filter.Before == "" || (cursor != nil && newestFirst(cursor, run) < 0) {
			found = append(found, run)
		}
	}
	slices.SortFunc(found, newestFirst)
	return found
}

func newestFirst(a, b *log) int {
	return cmp.Or(b.records[0].At.Compare(a.records[0].At), cmp.Compare(b.nth, a.nth))
}

func accepts[T ~string](wanted, actual T) bool { return wanted == "" || wanted == actual }

func (l *log) matches(f journal.Filter) bool {
	started := l.started()
	at := l.records[0].At.Round(0)
	text := strings.ToLower(f.Text)
	for key, wanted := range f.Metadata {
		isThread := key == runindex.ThreadLabel && started.Thread != "" && started.Thread == wanted
		if value, ok := started.Metadata[key]; !isThread && (!ok || value != wanted) {
			return false
		}
	}
	inPeriod := !at.Before(f.Since) && (f.Until.IsZero() || at.Before(f.Until))
	return inPeriod &&
		accepts(f.Tenant, started.Scope.Tenant) &&
		accepts(f.Principal, started.Scope.Principal) &&
		accepts(f.Status, l.standing.Status) &&
		accepts(f.Spec, started.Spec) &&
		accepts(f.Kind, runindex.KindOf(&started)) &&
		accepts(f.Conversation, l.conversation) &&
		accepts(f.Version, started.Version) &&
		(f.Feedback == 0 || l.hasScore(f.Feedback)) &&
		(f.Tool == "" || slices.Contains(l.index().Tools, f.Tool)) &&
		(f.Warning == "" || slices.Contains(l.index().Warnings, string(f.Warning))) &&
		(text == "" || l.contains(text)) &&
		(!f.Failed || runindex.Failed(l.info()))
}

func (l *log) contains(text string) bool {
	started := l.started()
	if strings.Contains(l.records[0].RunID, text) || strings.Contains(runindex.SearchText(started.Input), text) {
		return true
	}
	return started.Client == "" && strings.Contains(l.index().Answer, text)
}

// index brings the derived fields up to date. They are computed on demand, so that Append does not encode records.
func (l *log) index() runindex.Details {
	for _, record := range l.records[l.counted:] {
		kind := record.Entry.Type()
		if runindex.Counted(kind) || runindex.Detailed(kind) || len(journal.WarningsOf(record.Entry)) > 0 {
			body, _ := json.Marshal(record.Entry) // an entry that cannot be encoded adds nothing
			l.totals.Add(journal.Stored{Type: kind, Body: body})
			l.details.Add(journal.Stored{Type: kind, Body: body})
		}
		if kind == journal.TypeModelCallFinished && l.started().Client == "" {
			l.turns++
		}
	}
	l.counted = len(l.records)
	return l.details
}

func (l *log) info() journal.RunInfo {
	l.index()
	started := l.started()
	info := journal.RunInfo{
		Summary:      l.summary(),
		Kind:         runindex.KindOf(&started),
		InputPreview: runindex.Preview(started.Input),
		Client:       started.Client,
		Conversation: l.conversation,
		Metadata:     maps.Clone(started.Metadata),
		Feedback:     l.feedbackCounts(),
		Draft:        started.Draft,
	}
	l.totals.Fill(&info)
	return info
}
