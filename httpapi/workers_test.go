package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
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
}

func newIdleAPI(t testing.TB, admitOnly bool) idleAPI {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	idle := idleAPI{t: t, store: store}
	options := httpapi.Options{Runtime: idle.newRuntime(psych.Options{}), Access: callers, AdmitOnly: admitOnly}
	withSpec(t, "")(&options)
	idle.api = httpapi.New(options)
	return idle
}

func (i idleAPI) newRuntime(options psych.Options) *psych.Runtime {
	options.Model, options.Store = psych.UseModel(slowModel{}), i.store
	runtime, err := psych.New(options)
	if err != nil {
		i.t.Fatal(err)
	}
	i.t.Cleanup(func() { _ = runtime.Close(context.Background()) })
	return runtime
}

// serve starts another runtime that executes one Run at a time.
func (i idleAPI) serve() {
	worker := i.newRuntime(psych.Options{MaxRunsPerTenant: 1})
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

// slowModel never responds.
type slowModel struct{}

func (slowModel) Generate(ctx context.Context, _ model.Request, _ func(string)) (model.Response, error) {
	<-ctx.Done()
	return model.Response{}, ctx.Err()
}

func TestWorkers_MissingServeIsVisible(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		idle := newIdleAPI(t, false)
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusOK || !strings.Contains(got.Get("warnings.0").Str, "Runtime.Serve") {
			t.Errorf("before the first Run: %d %s", status, got.Raw)
		}
		start := time.Now()
		status, got := idle.do("POST", "/v1/runs", `{"spec":"extra","input":"hello","wait":true}`)
		if status != http.StatusAccepted || !strings.Contains(got.Get("warnings.0").Str, "Runtime.Serve") || time.Since(start) > 10*time.Second {
			t.Errorf("after %v: %d %s", time.Since(start), status, got.Raw)
		}
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusServiceUnavailable || !got.Get(`checks.#(what=="workers")`).Exists() {
			t.Errorf("without a worker: %d %s", status, got.Raw)
		}

		idle.serve()
		_, queued := idle.do("POST", "/v1/runs", `{"spec":"extra","input":"this Run waits for the busy worker"}`)
		time.Sleep(15 * time.Second)
		if _, got := idle.do("GET", "/v1/runs/"+queued.Get("run_id").Str, ""); got.Get("status").Str != "running" || got.Get("owner").Exists() {
			t.Fatalf("the Run is not queued: %s", got.Raw)
		}
		if status, got := idle.do("GET", "/readyz", ""); status != http.StatusOK {
			t.Errorf("with a busy worker: %d %s", status, got.Raw)
		}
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
