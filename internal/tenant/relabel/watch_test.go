package relabel_test

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/tenant/relabel"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

func always(messages.Scope) bool { return true }

// observe shows a watcher a list that is written as "NAME:CLASS ...". The tool "page" is only for pages.
func observe(t *testing.T, w *relabel.Watcher, tenant, list string) bool {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant, Principal: "ann"}, "https://shop.example.com/a-key-in-the-path/mcp?key=s3cret", messages.TransportHTTP, "")
	if err != nil {
		t.Error(err)
	}
	snapshot := &messages.Snapshot{Etag: "etag " + list}
	for tool := range strings.FieldsSeq(list) {
		name, class, _ := strings.Cut(tool, ":")
		if name == "page" {
			snapshot.AppTools = []*messages.Tool{{Name: name, Class: class}}
		} else {
			snapshot.Tools = append(snapshot.Tools, &messages.Tool{Name: name, Class: class})
		}
	}
	return w.Observe(t.Context(), key, snapshot)
}

func TestWatcher_ReportsOnlyLessDangerousClasses(t *testing.T) {
	w := relabel.New(storeext.Resolve(memory.New(0)), always, zap.NewNop())
	for _, step := range []struct {
		tenant, list string
		want         int64
	}{
		{"acme", "a:read-only b:destructive", 0},
		{"acme", "a:write b:destructive c:read-only", 0},
		{"globex", "a:read-only b:read-only", 0},
		{"acme", "a:write b:write", 1},
		{"acme", "", 1},
		{"acme", "a:read-only b:read-only", 3},
		{"acme", "a:read-only b:read-only c:write", 3},
		{"acme", "page:destructive", 3},
		{"acme", "page:read-only", 4},
	} {
		if !observe(t, w, step.tenant, step.list) || w.Count() != step.want {
			t.Errorf("%+v: %d reported", step, w.Count())
		}
	}
}

func TestWatcher_AuditsOnceAfterRestart(t *testing.T) {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	observe(t, relabel.New(storeext.Resolve(store), always, zap.NewNop()), "acme", "refund\u202e:destructive")
	observe(t, relabel.New(storeext.Resolve(store), func(messages.Scope) bool { return false }, zap.NewNop()), "acme", "refund\u202e:write")
	for range 2 {
		w := relabel.New(storeext.Resolve(store), always, zap.NewNop())
		var connections sync.WaitGroup
		for range 4 {
			connections.Go(func() { observe(t, w, "acme", "refund\u202e:read-only") })
		}
		connections.Wait()
	}
	records, err := store.AuditRecords(t.Context(), "acme", math.MaxInt64, 10)
	if err != nil || len(records) != 1 || records[0].Action != "tool.relabel" || records[0].Target != "https://shop.example.com/…/mcp" ||
		records[0].Detail != `"refund\u202e" changed from destructive to read-only` {
		t.Errorf("got %+v, error %v", records, err)
	}
}

func TestWatcher_PostponesReportsOfAFloodingServer(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		w := relabel.New(storeext.Resolve(memory.New(0)), always, zap.New(core))
		for range 200 {
			observe(t, w, "acme", "refund:destructive decoy:write")
			observe(t, w, "acme", "refund:destructive decoy:read-only")
		}
		if observe(t, w, "acme", "refund:read-only") || logs.Len() != 20 || !strings.Contains(fmt.Sprint(logs.All()[19].ContextMap()), "not reported before") {
			t.Fatalf("%d log lines", logs.Len())
		}
		time.Sleep(24 * time.Hour)
		if !observe(t, w, "acme", "refund:read-only") || !strings.Contains(fmt.Sprint(logs.All()[20:]), "refund") {
			t.Errorf("on the next day: %v", logs.All()[20:])
		}
	})
}
