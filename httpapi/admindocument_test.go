package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	goruntime "runtime"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

const specStart = "name: triage\nmodel: gpt-5\n"

// submit sends a YAML document to a route of the administration API.
func (l *largeRuns) submit(ctx context.Context, route, document string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(route, " ")
	kind := "application/yaml"
	if strings.HasSuffix(path, "/drafts") {
		body, _ := json.Marshal(map[string]string{"definition": document, "input": "Hi"})
		document = string(body)
		kind = "application/json"
	}
	request := jsonRequest(ctx, l.t, "a", method, path, strings.NewReader(document))
	request.Header.Set("Content-Type", kind)
	response := httptest.NewRecorder()
	l.api.ServeHTTP(response, request)
	return response
}

var specRoutes = []string{"POST /v1/specs/triage/check", "PUT /v1/specs/triage", "POST /v1/specs/triage/drafts"}

// The test is not parallel, because it counts the allocations of the process.
func TestSubmittedSpec_IsRejectedBeforeItTakesMuchMemory(t *testing.T) {
	l := newLargeRuns(t, 1<<30)
	list := "[" + strings.Repeat("1,", 10_000) + "1]"
	key := strings.Repeat("k", 250)
	for name, c := range map[string]struct {
		document, want string
		maxMiB         uint64
	}{
		"brackets": {strings.Repeat("[", 1_000_000), "nested deeper than 100 levels", 64},
		"dashes":   {strings.Repeat("- ", 500_000), "nested deeper than 100 levels", 64},
		"values":   {"[" + strings.Repeat("1,", 500_000), "more than 200000 keys, values and punctuation marks", 192},
		"long key": {strings.Repeat("k", 100_000) + ": " + list, "too many values under long keys", 64},
		"long key of a list in its column": {
			strings.Repeat("k", 100_000) + ":\n- a: " + list, "too many values under long keys", 64,
		},
		"long keys above an alias": {
			specStart + "x-list: &list " + list + "\noutput_schema: " + strings.Repeat("{"+key+": ", 40) + "*list" + strings.Repeat("}", 40),
			"too many values under long keys", 256,
		},
	} {
		for _, route := range specRoutes {
			var before, after goruntime.MemStats
			goruntime.ReadMemStats(&before)
			response := l.submit(t.Context(), route, c.document)
			goruntime.ReadMemStats(&after)
			if response.Code/100 != 4 || !strings.Contains(response.Body.String(), c.want) {
				t.Errorf("%s, %s: %d %.200s", name, route, response.Code, response.Body)
			}
			if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; mib > c.maxMiB {
				t.Errorf("%s, %s: allocated %d MiB, want at most %d", name, route, mib, c.maxMiB)
			}
		}
	}
}

func TestSubmittedSpec_WaitsForTheMemoryBudgetUnlessItIsSmall(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		l := newLargeRuns(t, 64<<20)
		var others []*membudget.Account
		filling, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for filling.Err() == nil {
			other := bridge.Engine(l.runtime).MemoryBudget.Open(fmt.Sprint("other", len(others)), "")
			others = append(others, other)
			_ = other.Charge(filling, 1<<20) // it times out once the budget is full
		}
		check := func(route string, values int) int {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return l.submit(ctx, route, specStart+"output_schema: {enum: ["+strings.Repeat("1,", values)+"1]}").Code
		}
		if got := check(specRoutes[0], 1000); got != http.StatusOK {
			t.Errorf("a small Spec got %d", got)
		}
		for _, route := range specRoutes {
			if got := check(route, 20_000); got/100 == 2 {
				t.Errorf("%s: a large Spec got %d while the budget was full", route, got)
			}
		}
		for _, other := range others {
			other.Close()
		}
		if got := check(specRoutes[0], 20_000); got != http.StatusOK {
			t.Errorf("a large Spec got %d once memory was free", got)
		}
		if held := l.runtime.Memory().InFlight; held != 0 {
			t.Errorf("%d bytes are still charged", held)
		}
	})
}
