//testenv:gate This package has no quick test.

package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

func TestNodeCompletesItsRun(t *testing.T) {
	database := postgrestest.Start(t).Database()
	t.Setenv("DATABASE_URL", database)
	t.Setenv("TOKEN_KEY", strings.Repeat("0123456789abcdef", 4))
	store, err := postgres.Open(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()

	cluster := psych.Cluster{Node: "n1", Listen: testenv.LoopbackAddress(t)}
	cluster.TLS.CA, cluster.TLS.Certificate, cluster.TLS.Key = linktest.NewCA(t).Files(t, "n1", "127.0.0.1")
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- serve(ctx, cluster) }()
	for completed := []journal.Summary(nil); len(completed) == 0; {
		select {
		case err := <-stopped:
			t.Fatalf("node stopped before its Run completed: %v", err)
		case <-time.After(50 * time.Millisecond):
			completed, _ = store.Runs(ctx, journal.Query{Status: "completed"})
		}
	}
	stop()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
