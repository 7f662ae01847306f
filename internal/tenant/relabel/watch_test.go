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

// observe shows a watcher a list, which is written as for [listOf], and reports whether it was recorded.
func observe(t *testing.T, w *relabel.Watcher, tenant, list string) bool {
	t.Helper()
	found, err := w.Observe(t.Context(), shopKey(t, tenant), listOf(list))
	if err != nil {
		t.Error(err)
	}
	return found.Recorded
}

func shopKey(t *testing.T, tenant string) messages.PoolKey {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant, Principal: "ann"}, "https://shop.example.com/a-key-in-the-path/mcp?key=s3cret", messages.TransportHTTP, "")
	if err != nil {
		t.Error(err)
	}
	return key
}

// listOf parses "NAME:CLASS ...". The tool "page" is only for pages. The class "unannotated" is a write without annotations,
// and "titled" a tool whose only annotation is a title.
func listOf(list string) *messages.Snapshot {
	definitions := map[string]struct{ class, members string }{
		"read-only":   {"read-only", `{"annotations":{"readOnlyHint":true}}`},
		"write":       {"write", `{"annotations":{"destructiveHint":false}}`},
		"destructive": {"destructive", `{"annotations":{"readOnlyHint":false}}`},
		"unannotated": {"write", `{}`},
		"titled":      {"destructive", `{"annotations":{"title":"readOnlyHint"}}`},
	}
	snapshot := &messages.Snapshot{Etag: "etag " + list}
	for field := range strings.FieldsSeq(list) {
		name, kind, _ := strings.Cut(field, ":")
		definition := definitions[kind]
		tool := &messages.Tool{Name: name, Class: definition.class, Idempotent: kind == "read-only", OtherMembers: []byte(definition.members)}
		if name == "page" {
			snapshot.AppTools = append(snapshot.AppTools, tool)
		} else {
			snapshot.Tools = append(snapshot.Tools, tool)
		}
	}
	return snapshot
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
