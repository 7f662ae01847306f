package console_test

import (
	"testing"
	"time"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// record stores a Run that consists of its start, its first turn and entries.
func (s *fixture) record(id string, entries ...journal.Entry) {
	s.t.Helper()
	s.recordEach(id, func(int) time.Duration { return 0 }, entries...)
}

// recordEach is like record, and dates each record, counted from 0, by its offset from the start.
func (s *fixture) recordEach(id string, offset func(int) time.Duration, entries ...journal.Entry) {
	s.t.Helper()
	s.recordOwnedBy("other", id, offset, append([]journal.Entry{
		journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{}, Servers: []journal.OfferedServer{}},
	}, entries...)...)
}

// recordOwnedBy is like recordEach, but adds only the start. An empty owner means that the Run was queued.
func (s *fixture) recordOwnedBy(owner, id string, offset func(int) time.Duration, entries ...journal.Entry) {
	s.t.Helper()
	start := time.Now().Add(-offset(len(entries)))
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "gpt-5"}})
	if err != nil {
		s.t.Fatal(err)
	}
	var records []journal.Record
	for i, entry := range append([]journal.Entry{
		journal.RunStarted{Spec: "support", Version: version.Hash(), Definition: version.Canonical(), Scope: ann.Scope, Input: "hello", Owner: owner},
	}, entries...) {
		records = append(records, journal.Record{RunID: id, Seq: int64(i + 1), At: start.Add(offset(i)), Entry: entry})
	}
	if err := s.store.Append(s.t.Context(), id, 0, records); err != nil {
		s.t.Fatal(err)
	}
}

func TestConsole_ShowsOutageAndOutputAndRetriesCancelledRun(t *testing.T) {
	s := newFixture(t)
	s.record("run_waiting", journal.RetryScheduled{Dependency: journal.DependencyModel, Because: "<b>503</b>", Attempt: 1, RetryAt: time.Now().Add(150 * time.Minute)})
	s.record("run_done",
		journal.ContextCompacted{Turn: 1, Compaction: journal.Compaction{Summarized: 1, Summary: "a greeting"}},
		journal.ModelCallFinished{
			Turn: 1, Endpoint: "backup", Model: "small", ToolCalls: []journal.RequestedCall{}, OmittedTools: []model.OmittedTool{{Name: "find", Reason: "bad schema"}},
			Parts: []model.Part{{Type: model.PartImage, MediaType: "image/png", Data: []byte("png")}},
		},
		journal.OutputRejected{Turn: 1, Feedback: "id is required"},
		journal.RunFinished{State: journal.StateCompleted, Output: `{"id":12345678901234567890}`})
	s.signIn("ann", drive.Look{}).Do(`
		await page.getByRole("row", { name: /waiting for the model.*next attempt in 2 hours/ }).getByRole("link").click();
		await page.getByText("<b>503</b>").first().waitFor(); // the timeline repeats the cause
		await page.getByRole("button", { name: "Cancel Run" }).click();
		await page.getByRole("button", { name: "Retry", exact: true }).click();
		await page.getByRole("link", { name: "retries an earlier Run" }).waitFor();
		await page.getByText("I read: hello").waitFor();
		await page.goto(given + "#/run/run_done");
		for (const name of ["Context compacted", "small"]) await page.getByRole("button", { name }).click();
		for (const text of ["1 message summarized", "endpoint backup", "find was omitted: bad schema", /^Image$/, "id is required", "12345678901234567890"]) {
			await page.getByText(text).waitFor();
		}
	`, s.url, nil)
}
