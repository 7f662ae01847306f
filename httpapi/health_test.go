package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/model"
)

func TestReadyz_FailsWhileDraining(t *testing.T) {
	s := newFixture(t)
	if got := s.do("", "GET", "/readyz", nil); got.status != http.StatusOK || got.Get("checks.#.what").Raw != `["runtime","store","model"]` {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	if err := s.runtime.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := s.do("", "GET", "/readyz", nil); got.status != http.StatusServiceUnavailable || got.Get("checks.0.why").String() == "" {
		t.Errorf("/readyz while draining: %d %s", got.status, got.Raw)
	}
	if got := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "find"}); got.status != http.StatusServiceUnavailable {
		t.Errorf("starting a Run while draining: %d %s", got.status, got.Raw)
	}
	if got := s.do("", "GET", "/healthz", nil); got.status != http.StatusOK {
		t.Errorf("/healthz while draining: %d", got.status)
	}
}

// The tools are a JSON array even if the server is down.
func TestTools_SucceedsWhileServerIsDown(t *testing.T) {
	s := newFixture(t)
	s.server.Stop()
	got := s.do("ann", "GET", "/v1/specs/support/tools", nil)
	if got.status != http.StatusOK || !got.Get("tools").IsArray() || got.Get("servers.#").Int() != 1 {
		t.Errorf("%d %s", got.status, got.Raw)
	}
}

// unreachableModel is a model endpoint that fails and counts its readiness checks.
type unreachableModel struct {
	model.Port

	checks atomic.Int64
}

func (d *unreachableModel) Reach(context.Context) error {
	d.checks.Add(1)
	return errors.New("model.internal:9000 refuses")
}

// /readyz needs no authentication, so it caches its checks and does not reveal addresses.
func TestReadyz_CachesChecksAndHidesDetails(t *testing.T) {
	endpoint := &unreachableModel{}
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(endpoint)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = runtime.Close(context.Background()) })
	core, logs := observer.New(zap.WarnLevel)
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: callers, Logger: zap.New(core)})
	look := func(says string) {
		t.Helper()
		for range 50 {
			got := httptest.NewRecorder()
			api.ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/readyz", nil))
			if body := got.Body.String(); got.Code != http.StatusServiceUnavailable || !strings.Contains(body, says) || strings.Contains(body, "model.internal") {
				t.Fatalf("%d %s", got.Code, body)
			}
		}
	}
	look("see the process log")
	if err := runtime.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	look("drain")
	if asked := endpoint.checks.Load(); asked > 4 {
		t.Errorf("the model endpoint was checked %d times", asked)
	}
	if logs.FilterField(zap.String("why", "model.internal:9000 refuses")).Len() == 0 {
		t.Errorf("the log says %v", logs.All())
	}
}

func TestReadyz_CanExcludeTheModel(t *testing.T) {
	endpoint := &unreachableModel{}
	runtime, err := psych.New(psych.Options{Model: psych.UseModel(endpoint)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = runtime.Close(context.Background()) })
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: callers})
	expect := func(path string, status int) {
		t.Helper()
		response := httptest.NewRecorder()
		api.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
		if response.Code != status {
			t.Errorf("%s: got %d %s, want %d", path, response.Code, response.Body, status)
		}
	}
	expect("/readyz", http.StatusServiceUnavailable)
	expect("/readyz?exclude=model", http.StatusOK)
	expect("/readyz?exclude=store", http.StatusBadRequest)
	if err := runtime.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("/readyz?exclude=model", http.StatusServiceUnavailable)
	if probes := endpoint.checks.Load(); probes != 1 {
		t.Errorf("got %d model probes, want 1", probes)
	}
}
