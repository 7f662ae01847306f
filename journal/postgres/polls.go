package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
)

const (
	// gatherTime is how long the first poll of a round waits for the others, whose timers expire at the same time.
	gatherTime = 3 * time.Millisecond
	// roundTimeout limits how long a slow query or a locked table delays the other polls of its round.
	roundTimeout = 250 * time.Millisecond
	// separateTime is how long polls are sent separately after a round has failed.
	separateTime = 10 * time.Second
)

// mergedPolls is a database that sends concurrent background polls as one transaction; see package poll. Other reads
// pass through.
type mergedPolls struct {
	sqljournal.Shared

	mu sync.Mutex
	// gathering is the round that a poll can still join, or nil.
	gathering *round
	failedAt  time.Time
}

// round is a group of polls that are sent together.
type round struct {
	queries []sqljournal.Query
	// done is closed once err is set.
	done chan struct{}
	err  error
}

// Read implements [sqljournal.DB]. If a round fails, each of its polls is repeated alone, so that it gets the usual
// retries and only its own error.
func (m *mergedPolls) Read(ctx context.Context, read func(context.Context, sqljournal.Querier) error) error {
	if connshare.TakePoll(ctx) && m.isMerging() && read(ctx, m) == nil {
		return nil
	}
	return m.Shared.Read(ctx, read)
}

func (m *mergedPolls) isMerging() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.failedAt) > separateTime
}

// Query adds a query to the next round, and waits for that round. The caller that starts a round also sends it.
func (m *mergedPolls) Query(_ context.Context, each func(sqljournal.Row) error, query string, args ...any) error {
	m.mu.Lock()
	isFirst := m.gathering == nil
	if isFirst {
		m.gathering = &round{done: make(chan struct{})}
	}
	r := m.gathering
	r.queries = append(r.queries, sqljournal.Query{Statement: sqljournal.Statement{SQL: query, Args: args}, Each: each})
	m.mu.Unlock()
	if isFirst {
		m.send(r)
	}
	<-r.done
	return r.err
}

func (m *mergedPolls) send(r *round) {
	defer close(r.done)
	time.Sleep(gatherTime)
	m.mu.Lock()
	m.gathering = nil
	m.mu.Unlock()

	// A deadline would count as a sign of an outage, so cancel the context instead.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(roundTimeout, cancel).Stop()
	r.err = m.Shared.Read(ctx, func(ctx context.Context, q sqljournal.Querier) error {
		err := sqljournal.QueryAll(ctx, q, r.queries...)
		if err != nil {
			cancel() // a retry would pass rows to the polls twice
		}
		return err
	})
	if r.err != nil {
		m.mu.Lock()
		m.failedAt = time.Now()
		m.mu.Unlock()
	}
}
