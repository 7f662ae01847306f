package relabel_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/relabel"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

// served shows a watcher a list, and returns the classes that callers get, as "NAME:CLASS ...".
func served(t *testing.T, w *relabel.Watcher, tenant, list string) string {
	t.Helper()
	listed := listOf(list)
	found, err := w.Observe(t.Context(), shopKey(t, tenant), listed)
	testfail.On(t, err)
	got := listed
	if found.Kept != nil {
		got = found.Kept.Apply(listed)
		if got.GetEtag() == listed.GetEtag() || !proto.Equal(listed, listOf(list)) {
			t.Errorf("%s: the copy has the list's ETag, or the list was modified: %v", list, listed)
		}
	}
	var classes []string
	for _, tool := range slices.Concat(got.GetTools(), got.GetAppTools()) {
		classes = append(classes, tool.GetName()+":"+tool.GetClass())
		if tool.GetIdempotent() != (tool.GetClass() == "read-only") {
			t.Errorf("%s: got %v", list, tool)
		}
	}
	return strings.Join(classes, " ")
}

func TestKept_OnlyADeclaredClass(t *testing.T) {
	features := storeext.Resolve(memory.New(0))
	running := relabel.New(features, always, zap.NewNop())
	for _, step := range []struct{ tenant, list, want string }{
		{"acme", "a:write b:destructive c:unannotated d:titled", "a:write b:destructive c:write d:destructive"},
		{"acme", "a:read-only b:write c:read-only d:read-only", "a:write b:destructive c:read-only d:read-only"},
		{"globex", "a:read-only b:write c:read-only d:read-only", "a:read-only b:write c:read-only d:read-only"},
		{"acme", "", ""},
		{"acme", "a:unannotated b:unannotated", "a:write b:destructive"},
		{"acme", "a:read-only b:read-only e:read-only", "a:write b:destructive e:read-only"},
		{"acme", "a:titled c:unannotated", "a:destructive c:write"},
		{"acme", "a:read-only c:write", "a:write c:write"},
		{"acme", "c:read-only page:write", "c:write page:write"},
		{"acme", "page:read-only", "page:write"},
	} {
		restarted := relabel.New(features, always, zap.NewNop())
		for _, w := range []*relabel.Watcher{running, running, restarted} {
			if got := served(t, w, step.tenant, step.list); got != step.want {
				t.Errorf("%+v: got %s", step, got)
			}
		}
	}
}

func TestKept_Expires(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		w := relabel.New(storeext.Resolve(memory.New(0)), always, zap.NewNop())
		for _, step := range []struct {
			afterDays  int
			list, want string
		}{
			{0, "a:destructive b:destructive c:write", "a:destructive b:destructive c:write"},
			{100, "a:read-only b:write c:read-only", "a:destructive b:destructive c:write"},
			{20, "c:write", "c:write"}, // as for another user
			{10, "a:read-only b:write c:read-only", "a:destructive b:destructive c:write"},
			{1, "a:read-only b:write c:read-only", "a:read-only b:write c:write"},
			{0, "a:read-only b:read-only", "a:read-only b:write"},
			{0, "a:write", "a:write"},
			{0, "a:read-only", "a:write"},
		} {
			time.Sleep(time.Duration(step.afterDays) * 24 * time.Hour)
			if got := served(t, w, "acme", step.list); got != step.want {
				t.Errorf("%+v: got %s", step, got)
			}
		}

		// Constant use keeps a comparison in the cache.
		time.Sleep(31*24*time.Hour - time.Second)
		for _, want := range []string{"a:write", "a:read-only"} {
			if got := served(t, w, "acme", "a:read-only"); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestKept_AfterTheDailyLimitOfReports(t *testing.T) {
	w := relabel.New(storeext.Resolve(memory.New(0)), always, zap.NewNop())
	for range 30 {
		observe(t, w, "acme", "refund:write decoy:unannotated")
		observe(t, w, "acme", "refund:write decoy:read-only")
	}
	if got := served(t, w, "acme", "refund:read-only"); got != "refund:write" {
		t.Errorf("got %s", got)
	}
}

func TestObserve_FailsIfTheStoreIsUnavailable(t *testing.T) {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	testfail.On(t, err)
	w := relabel.New(storeext.Resolve(store), always, zap.NewNop())
	testfail.On(t, store.Close())
	if _, err := w.Observe(t.Context(), shopKey(t, "acme"), listOf("refund:read-only")); !errors.Is(err, messages.ErrOwnFault) {
		t.Errorf("got %v", err)
	}
}
