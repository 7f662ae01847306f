package postgres_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

func TestPolls_LockedTableDelaysOnlyItsOwnPoll(t *testing.T) {
	server := start(t)
	url := server.Database()
	store := open(t, url)
	held, release := make(chan struct{}), make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(release)
	running.Go(func() { server.Hold(databaseOf(url), `LOCK psych_journal.schedules`, held, release) })
	<-held
	running.Go(func() {
		if _, err := store.DueTenants(connshare.MarkPoll(t.Context()), time.Now()); err != nil {
			t.Errorf("the poll of the locked table: %v", err)
		}
	})
	// If this poll had to wait for the other one, it would time out, because the lock is released afterwards.
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	if _, _, _, err := store.AdminHead(connshare.MarkPoll(ctx), ""); errors.Join(err, ctx.Err()) != nil {
		t.Errorf("the poll for revocations: %v, %v", err, ctx.Err())
	}
}
