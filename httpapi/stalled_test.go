package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

// stalledStore serves reads, and blocks appends until released is closed.
type stalledStore struct {
	journal.Store

	released <-chan struct{}
}

func (s stalledStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	<-s.released
	return s.Store.Append(ctx, id, expected, records)
}

func TestReadyz_FailsWhileAppendsAreStalled(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		stall, release := context.WithCancel(t.Context())
		defer release()
		runtime, err := psych.New(psych.Options{Model: psych.UseModel(&unreachableModel{}), Store: stalledStore{store, stall.Done()}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = runtime.Close(context.Background()) })
		version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "gpt-5"}})
		if err != nil {
			t.Fatal(err)
		}
		api := httpapi.New(httpapi.Options{Runtime: runtime, Access: callers})
		await := func(status int) {
			t.Helper()
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
				response := httptest.NewRecorder()
				api.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/readyz?exclude=model", nil))
				if response.Code == status {
					return
				}
				if time.Now().After(deadline) {
					t.Fatalf("got %d %s, want %d", response.Code, response.Body, status)
				}
			}
		}
		await(http.StatusOK)
		admitted := make(chan error, 1)
		go func() {
			_, err := runtime.Admit(t.Context(), callers["ann"].Scope, version, "hello")
			admitted <- err
		}()
		await(http.StatusServiceUnavailable)
		release()
		if err := <-admitted; err != nil {
			t.Fatal(err)
		}
		await(http.StatusOK)
	})
}
