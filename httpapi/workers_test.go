package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
)

// idleAPI is an API whose runtime does not serve.
type idleAPI struct {
	t     testing.TB
	api   *httpapi.API
	store journal.Store
	log   *observer.ObservedLogs
}

func newIdleAPI(t testing.TB, admitOnly bool) idleAPI {
	store, err := sqlite.Open(t.Context(), journalfile.New(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	core, log := observer.New(zap.WarnLevel)
	idle := idleAPI{t: t, store: store, log: log}
	options := httpapi.Options{Runtime: idle.newRuntime(psych.Options{}), Access: callers, AdmitOnly: admitOnly, Logger: zap.New(core)}
	withSpec(t, "")(&options)
	idle.api = httpapi.New(options)
	return idle
}

func (i idleAPI) newRuntime(options psych.Options) *psych.Runtime {
	options.Model, options.Store = psych.UseModel(doneModel{}), i.store
	runtime, err := psych.New(options)
	if err != nil {
		i.t.Fatal(err)
	}
	i.t.Cleanup(func() { _ = runtime.Close(context.Background()) })
	return runtime
}

// serve starts another runtime that executes the Runs.
func (i idleAPI) serve() {
	worker := i.newRuntime(psych.Options{})
	var serving sync.WaitGroup
	serving.Go(func() { _ = worker.Serve(i.t.Context()) })
	i.t.Cleanup(serving.Wait)
}

func (i idleAPI) do(method, path, body string) (int, gjson.Result) {
	request, response := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	i.api.ServeHTTP(response, request)
	return response.Code, gjson.Parse(response.Body.String())
}

// doneModel responds with "done".
type doneModel struct{}

func (doneModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	return model.Response{Text: "done"}, nil
}

func TestWorkers_MissingServeIsVisible(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		idle := newIdleAPI(t, false)
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusOK || !strings.Contains(got.Get("warnings.0").Str, "Runtime.Serve") {
			t.Errorf("before the first Run: %d %s", status, got.Raw)
		}
		status, got := idle.do("POST", "/v1/runs", `{"spec":"extra","input":"hello"}`)
		if status != http.StatusAccepted || !strings.Contains(got.Get("warnings.0").Str, "Runtime.Serve") {
			t.Errorf("the queued Run: %d %s", status, got.Raw)
		}
		idle.do("POST", "/v1/runs", `{"spec":"extra","input":"again"}`)
		if n := idle.log.FilterMessageSnippet("Runtime.Serve").Len(); n != 1 {
			t.Errorf("the log has %d warnings, want 1", n)
		}
	})
}

func TestWorkers_ScaledToZeroStaysReadyAndWaits(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		idle := newIdleAPI(t, false)
		var waiting sync.WaitGroup
		defer waiting.Wait()
		waiting.Go(func() {
			status, got := idle.do("POST", "/v1/runs", `{"spec":"extra","input":"hello","wait":true}`)
			if status != http.StatusOK || got.Get("text").Str != "done" || got.Get("warnings").Exists() {
				t.Errorf("the Run: %d %s", status, got.Raw)
			}
		})
		time.Sleep(time.Minute)
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusOK {
			t.Errorf("without a worker: %d %s", status, got.Raw)
		}
		idle.serve()
	})
}

func TestWorkers_AdmitOnlyStaysReady(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		idle := newIdleAPI(t, true)
		_, run := idle.do("POST", "/v1/runs", `{"spec":"extra","input":"hello"}`)
		time.Sleep(time.Minute)
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusOK || got.Get("warnings").Exists() || run.Get("warnings").Exists() || run.Get("status").Str != "running" {
			t.Errorf("got %d %s and the Run %s", status, got.Raw, run.Raw)
		}
	})
}
