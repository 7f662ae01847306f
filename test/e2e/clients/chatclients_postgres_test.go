package clients_test

import (
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// TestPostgres repeats the tests that depend on the store.
func TestPostgres(t *testing.T) {
	repeatOnPostgres(t,
		TestNodeClients,
		TestThreads_AreIsolated,
		TestThreads_AreListedTitledAndDeleted,
		TestThreads_DeletionIsRefusedWholeUntilEveryRunHasFinished,
		TestThreads_RestoredAISDKMessagesContinueTheThread,
		TestRepeatedMessage_StartsOneRun,
		TestSDKRetry_IsRejectedOnAnotherNode,
		TestFiles_BecomeAttachments,
		TestPhotos_ResentOnesDoNotCount,
		TestPhotos_ThatTheThreadLacksAreReported,
		TestPhotos_LoadedLinkWorksOnlyInItsThread,
		TestCommentary_ThatARetryRewordsFollowsAsAParagraph,
		TestNotice_SaysThatAMessageWasDropped,
		TestLanguages_UsersAndModelsReadLetters,
		TestResult_PrecedesNextMessage,
		TestResult_ReplacesContextAndTools,
		TestFullHistory_SeparatesTitlesAndRegeneratesAfterDelivery,
		TestFullHistory_ContinuesResponseThatClientShows,
		TestFullHistory_ListsLaterWritesOfOtherConversations,
		TestFullHistory_FindsWriteBehindOtherUsersRuns,
		TestBackendFunction_TakesNoResultFromChat,
		TestNotice_ContinuesConversationWithoutThread,
		TestNotice_OfAnotherScopeOrSpecIsPlainText,
	)
}

// repeatOnPostgres runs tests as subtests, each with its own database on one server.
func repeatOnPostgres(t *testing.T, tests ...func(*testing.T)) {
	server := postgrestest.Start(t)
	defer func() { newStore = harness.NewStore }()
	newStore = func(t testing.TB) journal.Store {
		store, err := postgres.Open(t.Context(), server.Database())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		return store
	}
	for _, test := range tests {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(name[strings.LastIndex(name, ".Test")+len(".Test"):], test)
	}
}
