package clients_test

import (
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// databases maps a *testing.T to the URL of its PostgreSQL database. Every other test uses SQLite.
var databases sync.Map

func openStore(t *testing.T) journal.Store {
	url, found := databases.Load(t)
	if !found {
		return harness.NewStore(t)
	}
	store, err := postgres.Open(t.Context(), url.(string))
	check(t, err)
	t.Cleanup(func() { check(t, store.Close()) })
	return store
}

// TestA2A_OnPostgreSQL repeats the tests that depend on the store, with one server for all of them.
func TestA2A_OnPostgreSQL(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	for name, test := range map[string]func(*testing.T){
		"stream":           TestA2A_StreamsToolCallAndContinuesOnAnotherNode,
		"context":          TestA2A_ContextIsPrivateToCallerAndSpec,
		"repeated message": TestA2A_RepeatedMessageStartsNoSecondRun,
		"approval":         TestA2A_ApprovalNeedsRoleAndAppliesOnce,
		"cancel":           TestA2A_CancelsFromAnotherNode,
		"resubscribe":      TestA2A_ResubscribesAfterShutdown,
		"steer and queue":  TestA2A_SteersAndQueuesBehindWorkingTask,
		"list":             TestA2A_ListsOwnTasksByLastChange,
		"files":            TestA2A_KeepsDataAndFiles,
		"client of 0.3":    TestA2A_LegacyJavaScriptSDK,
	} {
		t.Run(name, func(t *testing.T) {
			databases.Store(t, server.Database())
			test(t)
		})
	}
}
