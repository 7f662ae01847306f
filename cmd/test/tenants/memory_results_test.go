package tenants_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/output"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var (
	largeText = numberedLines(50_000)
	image     = append([]byte("\x89PNG\r\n\x1a\n"), bytes.Repeat([]byte("pixels"), 20_000)...)
)

const readMiddle = `read_tool_output {"handle": "call1", "grep": "^line 25000 "}`

// largeResults is a runtime whose tool returns a large text and an image.
type largeResults struct {
	*psych.Runtime
	agent spec.Version
	// last is the latest model request.
	last model.Request
}

func newLargeResults(t *testing.T, store journal.Store) *largeResults {
	text := memoryMust(json.Marshal(largeText))(t)
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("large", func(mcptest.Call) mcptest.Result {
		return mcptest.Raw(fmt.Sprintf(`{"content":[{"type":"text","text":%s},{"type":"image","mimeType":"image/png","data":%q}]}`,
			text, base64.StdEncoding.EncodeToString(image)))
	})))
	r := &largeResults{agent: harness.Agent(t, nil, harness.ServerSpec(server))}
	r.Runtime = harness.Start(t, psych.Options{Store: store, MCP: &psych.MCP{}, Model: psych.UseModel(modelFunc(
		func(ctx context.Context, request model.Request) (model.Response, error) {
			r.last = request
			return callThenRepeat(ctx, request)
		}))})
	return r
}

func (r *largeResults) run(t *testing.T, input string, options ...psych.StartOption) (*psych.Run, string) {
	t.Helper()
	run := memoryMust(r.Start(t.Context(), harness.Acme, r.agent, input, options...))(t)
	return run, memoryWait(t, run, journal.StateCompleted).Text
}

// wantReadableAfterDeletion follows up on a Run with a large result, deletes that Run and reads the
// result in another follow-up. It then deletes everything.
func (r *largeResults) wantReadableAfterDeletion(t *testing.T, db database, first string) {
	t.Helper()
	second, found := r.run(t, readMiddle, psych.Following(first))
	check(t, r.Runs().Delete(t.Context(), first, "ann"))
	third, foundAgain := r.run(t, readMiddle, psych.Following(second.ID()))
	if !strings.Contains(found, "line 25000 é") || foundAgain != found {
		t.Errorf("read_tool_output returned %q, and after the deletion %q", found, foundAgain)
	}
	if result := r.last.Messages[2]; len(result.Text) > 16<<10 || len(result.Parts) != 2 || !bytes.Equal(result.Parts[1].Data, image) {
		t.Errorf("the model received %d bytes and %d parts, want an excerpt and the image", len(result.Text), len(result.Parts))
	}
	history := memoryMust(r.Runs().Records(t.Context(), third.ID(), 0))(t)[0].Entry.(journal.RunStarted).History
	if result := history[2]; !strings.HasPrefix(result.Text, largeText) || result.Full != nil || !bytes.Equal(result.Parts[1].Data, image) {
		t.Errorf("the stored history has %d bytes of the result", len(result.Text))
	}
	check(t, r.Runs().Delete(t.Context(), second.ID(), "ann"))
	check(t, r.Runs().Delete(t.Context(), third.ID(), "ann"))
	var documents int
	if check(t, db.QueryRow(`SELECT count(*) FROM documents`).Scan(&documents)); documents > 0 {
		t.Errorf("%d documents remain", documents)
	}
	wantNothingCharged(t, r.Runtime)
}

func TestLargeResult_StaysInTheStoreAndIsReadWhole(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, db database) {
		r := newLargeResults(t, db.store)
		run, shown := r.run(t, "crm__large {}")
		result := harness.Follow(t, run).Finished["call1"]
		if want, _ := output.Show(result.Result, "call1", output.Limits{}); shown != want {
			t.Errorf("the model was shown %d bytes, want the excerpt of %d", len(shown), len(want))
		}
		if !strings.HasPrefix(result.Result, largeText) || result.Abridged || result.Parts[0].Text != largeText || !bytes.Equal(result.Parts[1].Data, image) {
			t.Errorf("the handle returned %d bytes and %d parts, want the whole result", len(result.Result), len(result.Parts))
		}
		whole := memoryMust(db.store.Read(t.Context(), run.ID(), 0))(t)
		var followed, watched []journal.Record
		for record, err := range r.Runs().Follow(t.Context(), run.ID(), 0) {
			followed = append(followed, memoryMust(record, err)(t))
		}
		for event, err := range r.Events(t.Context(), run.ID(), 0) {
			if memoryMust(event, err)(t).Record.Entry != nil {
				watched = append(watched, event.Record)
			}
		}
		if !reflect.DeepEqual(followed, whole) || !reflect.DeepEqual(watched, whole) {
			t.Errorf("Follow returned %d records and Events %d, which differ from the %d stored", len(followed), len(watched), len(whole))
		}
		abridged := memoryMust(runlog.Load(t.Context(), db.store, run.ID(), 0, journal.DetailAbridged, 64<<10))(t)
		if want := runlog.Abridge(db.store, whole); !reflect.DeepEqual(abridged, want) {
			t.Error("a recovered Run would hold other records than a live one")
		}
		r.wantReadableAfterDeletion(t, db, run.ID())
	})
}

// Releases before format 3 stored the whole result in its record.
func TestLargeResult_OfAnOlderFormatContinues(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, db database) {
		r := newLargeResults(t, db.store)
		run, _ := r.run(t, "crm__large {}")
		whole := memoryMust(db.store.Read(t.Context(), run.ID(), 0))(t)
		record := whole[slices.IndexFunc(whole, func(r journal.Record) bool { return r.Entry.Type() == journal.TypeToolCallFinished })]
		memoryMust(db.Exec(`UPDATE records SET type = 'tool_call_finished@2', body = $1 WHERE seq = $2`, memoryMust(json.Marshal(record.Entry))(t), record.Seq))(t)
		memoryMust(db.Exec(`DELETE FROM run_documents WHERE digest LIKE 'result-%'`))(t)
		memoryMust(db.Exec(`DELETE FROM documents WHERE digest LIKE 'result-%'`))(t)

		if again := memoryMust(db.store.Read(t.Context(), run.ID(), 0))(t); !reflect.DeepEqual(again, whole) {
			t.Error("the older form reads differently")
		}
		if summary := memoryMust(runlog.Summarize(t.Context(), db.store, run.ID()))(t); summary.Seq != int64(len(whole)) || summary.Finished == nil {
			t.Errorf("the summary ends at record %d of %d", summary.Seq, len(whole))
		}
		r = newLargeResults(t, db.store)
		r.wantReadableAfterDeletion(t, db, run.ID())
	})
}

func TestReadPage_LimitsRecordsAndBytes(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, db database) {
		entries := []journal.Entry{journal.RunStarted{Spec: "s", Version: "v", Definition: []byte("{}")}}
		for i := range 700 {
			size := map[bool]int{true: 10, false: 20_000 + i%2*60_000}[i < 600]
			entries = append(entries, journal.OutputRejected{Feedback: strings.Repeat("x", size)})
		}
		check(t, db.store.Append(t.Context(), "run", 0, numbered("run", 0, entries...)))
		var paged []journal.Record
		for more := true; more; {
			page, next, err := db.store.(journal.Pager).ReadPage(t.Context(), "run", int64(len(paged)), journal.DetailWhole)
			check(t, err)
			var size int64
			for _, record := range page {
				size += runlog.Size(record)
			}
			if len(page) > 256 || size > 5<<18 {
				t.Errorf("a page has %d records and %d bytes", len(page), size)
			}
			paged, more = append(paged, page...), next
		}
		if !reflect.DeepEqual(paged, memoryMust(db.store.Read(t.Context(), "run", 0))(t)) || len(paged) != len(entries) {
			t.Errorf("the pages have %d of %d records, or other content", len(paged), len(entries))
		}
	})
}

// shouting is a wrapper whose Read changes records.
type shouting struct{ journal.Store }

func (s shouting) Unwrap() journal.Store { return s.Store }

func (s shouting) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	records, err := s.Store.Read(ctx, id, after)
	for i, record := range records {
		if started, ok := record.Entry.(journal.RunStarted); ok {
			started.Input = strings.ToUpper(started.Input)
			records[i].Entry = started
		}
	}
	return records, err
}

type embedding struct{ *sqlite.Store }

func (e embedding) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	return shouting{e.Store}.Read(ctx, id, after)
}

func TestWrapperWithoutReadPage_IsNotBypassed(t *testing.T) {
	t.Parallel()
	for _, store := range []journal.Store{shouting{harness.NewStore(t)}, embedding{harness.NewStore(t).(*sqlite.Store)}} {
		port := harness.Play(harness.Say("done"))
		runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(port)})
		id := memoryMust(runtime.Admit(t.Context(), harness.Acme, harness.Agent(t, nil), "hello"))(t)
		memoryWait(t, memoryMust(runtime.Resume(t.Context(), id))(t), journal.StateCompleted)
		if input := (<-port.Requests).Messages[0].Text; input != "HELLO" {
			t.Errorf("%T: the model received %q", store, input)
		}
	}
}
