package console_test

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestChat_StreamsTextApprovesCallAndSearches10000Runs(t *testing.T) {
	browser := useBrowser(t)
	// SQLite is too slow for this many Runs under the race detector.
	store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
	if err != nil {
		t.Fatal(err)
	}
	s := newFixtureWith(t, browser, store)
	page := s.signIn("cho", drive.Look{})

	scenario(t, page, "chat.js", "seePartialText", nil, nil)
	close(s.resumeModel) // the model cannot finish before this
	var id string
	scenario(t, page, "chat.js", "approveFollowUp", nil, &id)
	if calls := s.called("drop"); len(calls) != 1 {
		t.Errorf("got calls %q, want one", calls)
	}

	s.addFinishedRuns(10_000)
	scenario(t, page, "chat.js", "findBySearch", object{"id": id}, nil)
}

func (s *fixture) addFinishedRuns(count int) {
	s.t.Helper()
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "gpt-5"}})
	if err != nil {
		s.t.Fatal(err)
	}
	var group errgroup.Group
	group.SetLimit(200)
	for i := range count {
		group.Go(func() error {
			id, now := fmt.Sprint("run_", i), time.Now()
			return s.store.Append(s.t.Context(), id, 0, []journal.Record{
				{RunID: id, Seq: 1, At: now, Entry: journal.RunStarted{
					Spec: "support", Version: version.Hash(), Definition: version.Canonical(), Scope: ann.Scope, Owner: "other",
					Input: fmt.Sprintf("Where is order %d?", i), Metadata: map[string]string{"ticket": strconv.Itoa(i)},
				}},
				{RunID: id, Seq: 2, At: now, Entry: journal.RunFinished{State: journal.StateCompleted}},
			})
		})
	}
	if err := group.Wait(); err != nil {
		s.t.Fatal(err)
	}
}

//go:embed testdata/untrusted.txt
var untrusted string

const onePixelPNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="

// A tool returns untrusted content and the model repeats it. A violation of the Content Security Policy also
// fails the test.
func TestOutput_RunsNoScriptAndLoadsNoRemoteImage(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	remote := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the browser requested %s", r.URL)
	}))
	t.Cleanup(remote.Close)
	result, err := json.Marshal(object{"content": []object{
		{"type": "text", "text": strings.ReplaceAll(untrusted, "REMOTE", remote.URL)},
		{"type": "image", "mimeType": "image/png", "data": onePixelPNG},
		{"type": "image", "mimeType": "image/svg+xml", "data": []byte(`<svg xmlns="http://www.w3.org/2000/svg" onload="window.executed = true"/>`)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.paint.Store(new(mcptest.Raw(string(result))))
	given := object{"id": s.start("ann", "support", "shop__paint {}")}
	page := s.signIn("ann", drive.Look{})
	scenario(t, page, "chat.js", "viewUntrustedOutput", given, nil)
	checkAccessible(t, page)
	scenario(t, page, "chat.js", "removePolicy", nil, nil)
	scenario(t, page, "chat.js", "viewUntrustedOutput", given, nil)
}

func TestRuns_KeepsRowsDuringOutageAndRecovers(t *testing.T) {
	s := newFixture(t)
	s.start("ann", "support", "hello")
	scenario(t, s.signIn("ann", drive.Look{}), "chat.js", "recoverFromOutage", nil, nil)
}
