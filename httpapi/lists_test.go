package httpapi_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestLists_PagesEndAtTheirByteLimit(t *testing.T) {
	s, input := newFixture(t), strings.Repeat("<", 65_000)
	var want, got []string
	for range 10 {
		want = append(want, strings.TrimPrefix(s.schedule("ann", object{"cron": "0 0 1 1 *", "input": input}), "/v1/schedules/"))
	}
	slices.Sort(want)
	for next, pages := "", 0; next != "" || pages == 0; pages++ {
		page := s.do("ann", "GET", "/v1/schedules?limit=5000&after="+next, nil)
		if page.status != http.StatusOK || len(page.Raw) > 2<<20 || !json.Valid([]byte(page.Raw)) || page.Get("schedules.0.input").Str != input {
			t.Fatalf("status %d with %d bytes: %.200s", page.status, len(page.Raw), page.Raw)
		}
		for _, id := range page.Get("schedules.#.id").Array() {
			got = append(got, id.Str)
		}
		next = page.Get("next").Str
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
	if page := s.do("ann", "GET", "/v1/schedules?limit=1", nil); page.Get("schedules.#").Int() != 1 || page.Get("next").Str != want[0] {
		t.Errorf("limit=1 gave %.200s", page.Raw)
	}
}

// listRoutes returns the GET routes whose documented response is an object with an array.
func listRoutes(t *testing.T) (patterns []string) {
	for path, methods := range readDocument(t).Paths {
		schema := gjson.GetBytes(methods["get"], `responses.200.content.application/json.schema`)
		if schema.Get(`properties.@values.#(type=="array")`).Exists() {
			patterns = append(patterns, "GET "+path)
		}
	}
	return patterns
}

// Each route's operation is replaced by one with a large result, so that the test covers the routes of the future too.
func TestLists_EveryRouteWaitsForTheBudget(t *testing.T) {
	routes := listRoutes(t)
	if len(routes) < 12 {
		t.Fatalf("found only %v", routes)
	}
	routes = append(routes, "GET /v1/specs/{spec}/versions/{version}") // it loads the list of publications
	items := slices.Repeat([]string{strings.Repeat("<", 10_000)}, 20)
	for _, pattern := range routes {
		testenv.Bubble(t, func(t *testing.T) {
			var loaded atomic.Int32
			handler := httpapi.ListWithinBudget(pattern, 4<<20, func() []string { loaded.Add(1); return items })
			stalled := make(chan struct{})
			var requests sync.WaitGroup
			for range 16 {
				requests.Go(func() {
					w := &heldListWriter{ResponseWriter: httptest.NewRecorder(), until: stalled}
					handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
					if w.written < 1_200_000 || w.largest > 64<<10 {
						t.Errorf("%s wrote %d bytes, up to %d at once", pattern, w.written, w.largest)
					}
				})
			}
			if synctest.Wait(); loaded.Load() > 6 && !strings.HasSuffix(pattern, "/tools") { // two fit the tenant's share with its overdraft, and four have a turn
				t.Errorf("%s holds %d lists for stalled clients", pattern, loaded.Load())
			}
			close(stalled)
			requests.Wait()
		})
	}
}

// The list of Runs has no "next" cursor, so it keeps its length. It must not be encoded whole.
func TestLists_RunsAreSentOneItemAtATime(t *testing.T) {
	s, metadata, open := newFixture(t), map[string]string{}, make(chan struct{})
	close(open)
	for i := range 16 {
		metadata[string(rune('a'+i))] = strings.Repeat("<", 512)
	}
	var id string
	for range 4 {
		id = s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "hi", "metadata": metadata}).Get("run_id").Str
		s.awaitStatus("ann", id, "completed")
	}
	request := httptest.NewRequest("GET", "/v1/runs", nil)
	request.Header.Set("Authorization", "Bearer ann")
	w := &heldListWriter{ResponseWriter: httptest.NewRecorder(), until: open}
	if s.api.ServeHTTP(w, request); w.written < 4*16*512*6 || w.largest > w.written/2 {
		t.Errorf("wrote %d bytes, up to %d at once", w.written, w.largest)
	}
	if listed := s.do("ann", "GET", "/v1/runs", nil); listed.Get("runs.#").Int() != 4 || listed.Get("runs.0.metadata.p").Str != metadata["p"] {
		t.Errorf("listed %.200s", listed.Raw)
	}
}

type heldListWriter struct {
	http.ResponseWriter
	until            chan struct{}
	written, largest int
}

func (w *heldListWriter) Write(data []byte) (int, error) {
	<-w.until
	w.written, w.largest = w.written+len(data), max(w.largest, len(data))
	return len(data), nil
}

func TestPublicURL_PrefixesEveryLocation(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) { o.PublicURL = "https://example.com/agents" })
	s.api.Mount("GET /{$}", http.RedirectHandler("/console/", http.StatusFound))
	s.api.Mount("GET /console/", http.RedirectHandler("https://example.org/", http.StatusFound))
	for _, test := range []struct{ route, body, want string }{
		{"GET /", "", "^/agents/console/$"}, {"GET /console", "", "^/agents/console/$"}, {"GET /v1//runs", "", "^/agents/v1/runs$"},
		{"GET /console/", "", "^https://example.org/$"},
		{"POST /v1/runs", `{"spec":"support","input":"hi"}`, "^/agents/v1/runs/run_"},
		{"POST /v1/runs", `{"spec":"support","input":"hi","stream":true}`, "^/agents/v1/runs/run_"},
		{"POST /v1/schedules", `{"spec":"support","input":"hi","cron":"0 0 1 1 *"}`, "^/agents/v1/schedules/sch_"},
	} {
		method, path, _ := strings.Cut(test.route, " ")
		request, _ := http.NewRequestWithContext(t.Context(), method, s.url+path, strings.NewReader(test.body))
		request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
		response, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if got := response.Header.Get("Location"); !regexp.MustCompile(test.want).MatchString(got) {
			t.Errorf("%s: %d with Location %q, want %s", test.route, response.StatusCode, got, test.want)
		}
	}
	document := httptest.NewRecorder()
	s.api.ServeHTTP(document, httptest.NewRequest("GET", "/v1/openapi.yaml", nil))
	if !strings.Contains(document.Body.String(), `{url: "/agents",`) {
		t.Error("the OpenAPI document lacks the prefix")
	}
}
