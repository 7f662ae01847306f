// The race detector makes sync.Pool discard objects, which changes what is allocated.
//go:build !race

package storedspec_test

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/spec"
)

func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func liveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // this one frees what sync.Pool has kept
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The totals include garbage. Compiling the wide schemas alone would allocate a thousand times their size.
func TestDecode_AllocatesInProportionAndCountsWhatItKeeps(t *testing.T) {
	const tail = `"model":{"model":"m"},"name":"s"`
	for _, test := range []struct {
		name, text string
		maxPerByte int
	}{
		{"wide schemas", wideSchemas, 200},
		{"instructions", `{"instructions":"` + strings.Repeat(`Be brief.\n`, 90_000) + `",` + tail + `}`, 25},
		{"tools", `{` + tail + `,"tools":[` + joined(90_000, `"t#"`) + `]}`, 30},
		{"servers", `{"mcp_servers":[` + joined(5_000, `{"name":"s#","url":"https://example.com/#"}`) + `],` + tail + `}`, 100},
	} {
		budget := membudget.New(256 << 20)
		run := runOf(t.Name(), test.text)
		before := liveBytes()
		ofRun := allocatedBy(func() { read(t, budget, run) })
		kept := liveBytes() - before
		if counted := budget.Usage().Cached; counted < kept || counted > 4*kept {
			t.Errorf("%s: the cache counts %d bytes, and keeps %d", test.name, counted, kept)
		}
		published := allocatedBy(func() {
			if _, err := storedspec.Published(t.Context(), t.Name(), "s", run.Definition, ""); err != nil {
				t.Error(err)
			}
		})
		size := len(test.text)
		t.Logf("%s: %d bytes allocate %d times as much for a Run and %d if published, and keep %d", test.name, size, ofRun/size, published/size, kept)
		if max(ofRun, published) > test.maxPerByte*size {
			t.Errorf("%s: the limit is %d times", test.name, test.maxPerByte)
		}
		budget.DropCached(membudget.Scope{})
	}
}

func TestOfRun_RestoresTheOrderOfSchemasCheaply(t *testing.T) {
	written := strings.ReplaceAll(wideSchemas, `"p00000"`, `"z00000"`)
	version, err := spec.Parse("f", []byte(written))
	if err != nil || version.OutputOrder() == "" {
		t.Fatalf("the Spec has no order of its own; error %v", err)
	}
	run := runOf(t.Name(), string(version.Canonical()))
	run.OutputOrder = version.OutputOrder()
	decoded := allocatedBy(func() { read(t, nil, run) }) / len(written)
	// Each response that shows the Spec does this again.
	reordered := allocatedBy(func() { rawjson.Reorder(run.Definition, run.OutputOrder) }) / len(written)
	t.Logf("decoding allocates %d times the Spec's size, and reordering %d times", decoded, reordered)
	if decoded > 300 || reordered > 15 {
		t.Error("the limits are 300 and 15 times")
	}
}

func TestOfRun_OnlyOneTenantsCallersShareAResult(t *testing.T) {
	budget := membudget.New(256 << 20)
	defer budget.DropCached(membudget.Scope{})
	runtime.GC() // an earlier run of this test may have left its results
	run := runOf("first", wideSchemas)
	once := allocatedBy(func() { read(t, budget, run) })

	other := runOf("second", wideSchemas)
	concurrently := allocatedBy(func() {
		var readers sync.WaitGroup
		for range 190 {
			readers.Go(func() { read(t, budget, other) })
		}
		readers.Wait()
	})
	if concurrently < once/2 || concurrently > once*3/2 {
		t.Errorf("one read allocates %d bytes, and 190 reads of another tenant %d", once, concurrently)
	}

	runtime.GC()
	for _, callers := range []*membudget.Budget{budget, nil} {
		if again := allocatedBy(func() { read(t, callers, run) }); again > once/100 {
			t.Errorf("a later read allocates %d bytes", again)
		}
	}

	budget.DropCached(membudget.Scope{Tenant: "first"})
	runtime.GC()
	if dropped := allocatedBy(func() { read(t, budget, run) }); dropped < once/2 {
		t.Errorf("the result has outlived its place in the cache: a read allocates %d bytes", dropped)
	}
}
