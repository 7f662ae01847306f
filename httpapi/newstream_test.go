package httpapi_test

import (
	"context"
	"io"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var streamedRecord = regexp.MustCompile(`(?m)^id: \d+\nevent: .*\ndata: .*$`)

func TestEvents_NewRunStreamsWhatIsStored(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	stream := func(method, path, body string) (location string, records []string) {
		response := s.send(method, path, body)
		text, err := io.ReadAll(response.Body)
		testfail.On(t, err)
		return response.Header.Get("Location"), streamedRecord.FindAllString(string(text), -1)
	}
	path := "/v1/runs"
	for _, body := range []string{`{"spec":"support","input":"find","metadata":{"a":"b"},"stream":true}`, `{"input":"again","stream":true}`} {
		run, live := stream("POST", path, body)
		_, stored := stream("GET", run+"/events", "")
		if len(stored) < 4 || !slices.Equal(live, stored) {
			t.Fatalf("the new Run streamed\n%s\nbut has stored\n%s", live, stored)
		}
		path = run + "/follow-up"
	}
}

// waitingModel reports a request, and does not respond.
type waitingModel struct{ requested chan struct{} }

func (m waitingModel) Generate(ctx context.Context, _ model.Request, _ func(string)) (model.Response, error) {
	m.requested <- struct{}{}
	<-ctx.Done()
	return model.Response{}, ctx.Err()
}

func TestEvents_NewRunIsNotReadFromTheStore(t *testing.T) {
	t.Parallel()
	file, err := sqlite.Open(t.Context(), journalfile.New(t))
	testfail.On(t, err)
	defer file.Close()
	store := probedStore{file, &atomic.Pointer[func()]{}}
	waiting := waitingModel{make(chan struct{}, 1)}
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(waiting), Store: store})
	testfail.On(t, err)
	defer runtime.Close(context.Background())
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "gpt-5"}})
	testfail.On(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	run, err := runtime.Start(ctx, psych.Scope{Tenant: "acme", Principal: "ann"}, version, "hello")
	testfail.On(t, err)
	<-waiting.requested

	var reads atomic.Int64
	store.probe.Store(new(func() { reads.Add(1) }))
	var first psych.Event
	for first, err = range runtime.Events(ctx, run.ID(), 0) {
		break
	}
	if first.Type != journal.TypeRunStarted || err != nil || reads.Load() > 0 {
		t.Errorf("the first event is %q, %v, after %d reads", first.Type, err, reads.Load())
	}
}
