package clients_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const retryCount = "X-Stainless-Retry-Count"

// retryFixture serves an agent in virtual time. Its tool pay writes, and its tool wait reads for five seconds.
type retryFixture struct {
	journal.Store
	journal.Searcher

	t       testing.TB
	runtime *psych.Runtime
	api     *httpapi.API
	url     string
	version atomic.Pointer[spec.Version]
	// searches counts the searches for an earlier attempt.
	searches atomic.Int64
}

func (f *retryFixture) Unwrap() journal.Store { return f.Store }

func (f *retryFixture) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if expected == 0 {
		time.Sleep(time.Millisecond) // a simultaneous request then does not find this Run
	}
	return f.Store.Append(ctx, id, expected, records)
}

func (f *retryFixture) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	if filter.Metadata[runmeta.BodyKey] != "" {
		f.searches.Add(1)
	}
	return f.Searcher.Search(ctx, filter)
}

// newRetryFixture starts a runtime whose agent has wait, and one other source of tools.
func newRetryFixture(t testing.TB, source string, changes ...func(*psych.Options)) *retryFixture {
	store := harness.NewStore(t)
	f := &retryFixture{Store: store, Searcher: store.(journal.Searcher), t: t}
	pay := psych.NewTool("pay", "Pays.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
		equal(t, "the label that a tool sees", psych.RunMetadata(ctx)[runmeta.BodyKey], "")
		return "paid", nil
	})
	wait := psych.NewTool("wait", "Waits.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
		return "waited", backoff.Sleep(ctx, 5*time.Second)
	})
	options := psych.Options{
		Store:     f,
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Tools:     []psych.HostTool{pay, wait.ReadOnly()},
		Approvals: harness.NoApprovals,
	}
	for _, change := range changes {
		change(&options)
	}
	f.runtime = harness.Start(t, options)
	f.publish(source)
	f.api = httpapi.New(httpapi.Options{
		Runtime: f.runtime,
		Access:  chatCallers,
		Rate:    10_000,
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"agent": *f.version.Load()} },
	})
	server := nettest.NewServer(t, f.api)
	t.Cleanup(server.Close)
	f.url = server.URL
	go f.runtime.Serve(t.Context())
	return f
}

func (f *retryFixture) publish(source string) {
	shop := mcptest.NewServer(f.t, mcptest.Tools(harness.Tool("find", nil), mcptest.Tool{Name: "drop"}))
	version := harness.Agent(f.t, func(s *spec.Spec) {
		s.Tools = []string{"wait"}
		switch source {
		case "host":
			s.Tools = []string{"wait", "pay"}
		case "sub-agent":
			clerk := spec.Spec{Name: "clerk", Model: s.Model, Tools: []string{"wait", "pay"}}
			s.Agents = []spec.Agent{{Name: "clerk", Description: "Pays.", Spec: &clerk}}
		case "server":
			s.MCPServers = []spec.Server{{Name: "shop", URL: shop.URL()}}
		case "read-only server":
			s.MCPServers = []spec.Server{{Name: "shop", URL: shop.URL(), Allow: []string{"find"}}}
		case "deferred server":
			s.MCPServers = []spec.Server{{Name: "shop", URL: shop.URL(), Preload: new(false)}}
		case "unreachable server":
			s.MCPServers = []spec.Server{{Name: "shop", URL: "http://127.0.0.1:1/mcp", Optional: true}}
		}
	})
	f.version.Store(&version)
}

// attempt requests a completion, and disconnects after timeout. fields starts the body, and headers holds names and
// values in turn.
func (f *retryFixture) attempt(timeout time.Duration, fields, text string, headers ...string) chatReply {
	body := fmt.Sprintf(`{%s"model":"agent","messages":[{"role":"user","content":%q}]}`, fields, text)
	request, _ := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.url+"/v1/chat/completions", strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}, retryCount: {"0"}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	client := &http.Client{Transport: nettest.Transport(f.t), Timeout: timeout}
	response, err := client.Do(request)
	if err != nil {
		return chatReply{}
	}
	defer response.Body.Close()
	got, _ := io.ReadAll(response.Body) // the timeout may end a stream
	return chatReply{response.StatusCode, response.Header, response.Header.Get("Psych-Run"), string(got)}
}

// request sends a request of the HTTP API as ann, which must succeed.
func (f *retryFixture) request(method, path, body string) gjson.Result {
	request, _ := http.NewRequestWithContext(f.t.Context(), method, f.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	response, err := nettest.Transport(f.t).RoundTrip(request)
	check(f.t, err)
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	check(f.t, err)
	if response.StatusCode >= http.StatusBadRequest {
		f.t.Fatalf("%s %s: %d %s", method, path, response.StatusCode, got)
	}
	return gjson.ParseBytes(got)
}

// roots returns the root Runs as they are stored, with their labels.
func (f *retryFixture) roots() []journal.RunInfo {
	runs, err := f.Searcher.Search(f.t.Context(), journal.Filter{Kind: journal.KindAgent})
	check(f.t, err)
	return runs
}

var (
	paysFirst = harness.Steps("pay {}", "wait {}")
	onlyWaits = harness.Steps("wait {}")
)

func TestSDKRetry_IsRejectedOnlyIfItCouldRepeatAWrite(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const rejected, joined, second = "400 with 1 Runs", "200 with 1 Runs", "200 with 2 Runs"
	continues := []string{"Psych-Disconnect", "continue"}
	thread := []string{"Psych-Thread", "t"}
	viaClerk := func(script string) string { return harness.Steps(fmt.Sprintf(`clerk {"task":%q}`, script)) }
	for name, c := range map[string]struct {
		// The defaults of source and text are "host" and paysFirst. republished is the source at the time of the retry.
		source, republished, text string
		// fields and headers belong to both attempts.
		fields, retryFields   string
		headers, retryHeaders []string
		pause                 time.Duration
		want                  string
	}{
		"aborted after a write":  {want: rejected},
		"aborted before a write": {text: harness.Steps("wait {}", "pay {}"), want: second},
		"a sub-agent's write":    {source: "sub-agent", text: viaClerk(paysFirst), want: rejected},
		"a sub-agent's read":     {source: "sub-agent", text: viaClerk(onlyWaits), want: second},
		"completed":              {headers: continues, pause: 10 * time.Second, want: second},
		"within the window":      {pause: 11*time.Minute - 5*time.Second, want: rejected},
		"after the window":       {pause: 11 * time.Minute, want: second},

		"unfinished with a host tool":           {text: onlyWaits, headers: continues, want: rejected},
		"unfinished with a sub-agent":           {source: "sub-agent", text: onlyWaits, headers: continues, want: rejected},
		"unfinished with a server":              {source: "server", text: onlyWaits, headers: continues, want: rejected},
		"unfinished with a deferred server":     {source: "deferred server", text: onlyWaits, headers: continues, want: rejected},
		"unfinished with an unreachable server": {source: "unreachable server", text: onlyWaits, headers: continues, want: rejected},
		"unfinished and read-only":              {source: "read-only server", text: onlyWaits, headers: continues, want: second},
		"unfinished with a replaced Spec":       {republished: "read-only server", source: "server", text: onlyWaits, headers: continues, want: rejected},
		"unfinished with a removed tool":        {republished: "none", text: onlyWaits, headers: continues, want: rejected},

		"a key":                  {headers: []string{"Idempotency-Key", "k"}, want: joined},
		"a new key":              {retryHeaders: []string{"Idempotency-Key", "k"}, want: second},
		"a stream":               {fields: `"stream":true,`, want: second},
		"aborted in a thread":    {headers: thread, want: rejected},
		"unfinished in a thread": {headers: append(thread, continues...), want: joined},

		"a separate request": {retryHeaders: []string{retryCount, "0"}, pause: 20 * time.Second, want: second},
		"a malformed count":  {retryHeaders: []string{retryCount, "many"}, pause: 20 * time.Second, want: second},
		"another thread":     {headers: thread, retryHeaders: []string{"Psych-Thread", "u"}, want: second},
		"another user":       {retryHeaders: []string{"Authorization", "Bearer bob"}, want: second},
		"another tenant":     {retryHeaders: []string{"Authorization", "Bearer eve"}, want: second},
		"another body":       {retryFields: `"user":"cho",`, want: second},
		"other metadata":     {retryHeaders: []string{"Psych-Metadata", "workspace=w2"}, want: second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newRetryFixture(t, cmp.Or(c.source, "host"))
				text := cmp.Or(c.text, paysFirst)
				f.attempt(2*time.Second, c.fields, text, c.headers...)
				first := f.roots()[0].RunID
				time.Sleep(cmp.Or(c.pause, 2*time.Second))
				if c.republished != "" {
					f.publish(c.republished)
				}
				headers := append([]string{retryCount, "1"}, c.headers...)
				got := f.attempt(time.Minute, c.fields+c.retryFields, text, append(headers, c.retryHeaders...)...)
				equal(t, got.body, fmt.Sprintf("%d with %d Runs", got.status, len(f.roots())), c.want)
				explains := strings.Contains(got.body, first) && strings.Contains(got.body, "Idempotency-Key")
				if c.want == rejected && (!explains || got.run != first || got.header.Get("X-Should-Retry") != "false") {
					t.Errorf("the rejection is %v %s", got.header, got.body)
				}
			})
		})
	}
}

func TestSDKRetry_ReplacesItsAbortedAttemptInAThread(t *testing.T) {
	t.Parallel()
	const replaced, kept = "earlier", "aborted"
	for name, c := range map[string]struct {
		count, between, follows string
	}{
		"a retry":             {count: "1", follows: replaced},
		"the same text again": {count: "0", follows: kept},
		"a steered attempt":   {count: "1", between: "steer", follows: kept},
		"a deleted Run":       {count: "1", between: "delete", follows: kept},
		"a later message":     {count: "1", between: "send", follows: "later"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newRetryFixture(t, "host")
				runs := map[string]string{}
				runs["earlier"] = f.attempt(time.Minute, "", harness.Steps(), "Psych-Thread", "t").run
				go f.attempt(2*time.Second, "", onlyWaits, "Psych-Thread", "t")
				time.Sleep(time.Second)
				runs["aborted"] = f.roots()[0].RunID
				if c.between == "steer" {
					f.request(http.MethodPost, "/v1/conversations/"+runs["earlier"]+"/messages", `{"input":"in euros","mode":"steer"}`)
				}
				time.Sleep(3 * time.Second)
				switch c.between {
				case "delete":
					f.request(http.MethodDelete, "/v1/runs/"+runs["earlier"], "")
				case "send":
					runs["later"] = f.attempt(time.Minute, "", paysFirst, "Psych-Thread", "t").run
				}
				got := f.attempt(time.Minute, "", onlyWaits, "Psych-Thread", "t", retryCount, c.count)
				equal(t, got.body, got.status, http.StatusOK)
				equal(t, "the preceding Run", f.request(http.MethodGet, "/v1/runs/"+got.run, "").Get("follows").Str, runs[c.follows])
			})
		})
	}
}

// The first response is lost. Before the SDK retries, the user denies the waiting call elsewhere, and stops the Run.
func TestSDKRetry_KeepsAnAttemptThatAUserHasAnswered(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host", func(o *psych.Options) { o.Approvals.Selectors = []string{"@write", "@destructive"} })
		f.attempt(time.Minute, "", harness.Steps(), "Psych-Thread", "t")
		f.attempt(2*time.Second, "", paysFirst, "Psych-Thread", "t")
		first := f.roots()[0].RunID
		f.request(http.MethodPost, "/v1/runs/"+first+"/deny", `{"why":"It is paid already."}`)
		time.Sleep(time.Second)
		f.request(http.MethodPost, "/v1/runs/"+first+"/cancel", `{}`)
		time.Sleep(2 * time.Second)
		got := f.attempt(time.Minute, "", paysFirst, "Psych-Thread", "t", retryCount, "1")
		equal(t, got.body, got.status, http.StatusOK)
		equal(t, "the preceding Run", f.request(http.MethodGet, "/v1/runs/"+got.run, "").Get("follows").Str, first)
	})
}

// The first attempt times out in the queue, behind a call that cannot be interrupted. That call is still executing when
// the retry arrives, so the retry cannot branch from its Run, and follows the attempt instead.
func TestSDKRetry_WaitsInTheQueueAsItsAttemptDid(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		slowPay := psych.NewTool("pay", "Pays.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
			return "paid", backoff.Sleep(ctx, 25*time.Second)
		})
		f := newRetryFixture(t, "host", func(o *psych.Options) { o.Tools[0] = slowPay.Uninterruptible() })
		f.attempt(time.Second, "", paysFirst, "Psych-Thread", "t")
		f.attempt(time.Second, "", onlyWaits, "Psych-Thread", "t")
		time.Sleep(20 * time.Second)
		runs := f.roots()
		equal(t, "the attempt's status", runs[0].Status, journal.Status(journal.StateAborted))
		equal(t, "the earlier Run's status", runs[1].Status, journal.StatusCancelling)

		got := f.attempt(time.Minute, "", onlyWaits, "Psych-Thread", "t", retryCount, "1")
		equal(t, got.body, got.status, http.StatusOK)
		equal(t, "the preceding Run", f.request(http.MethodGet, "/v1/runs/"+got.run, "").Get("follows").Str, runs[0].RunID)
	})
}

// Any caller of the HTTP API can copy a label. Those Runs neither hide the first attempt nor count as one.
func TestSDKRetry_LooksPastAPageOfOtherRuns(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host")
		f.attempt(2*time.Second, "", paysFirst)
		first := f.roots()[0]
		bob := f.runtime.As(chatCallers["bob"].Scope)
		for range journal.DefaultLimit {
			_, err := bob.Admit(t.Context(), *f.version.Load(), onlyWaits, psych.Metadata(first.Metadata))
			check(t, err)
		}
		equal(t, "the named Run", f.attempt(time.Minute, "", paysFirst, retryCount, "2").run, first.RunID)
	})
}

func TestSDKRetry_LeavesAllMetadataEntriesToTheCaller(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const full = "a=&b=&c=&d=&e=&f=&g=&h=&i=&j=&k=&l=&m=&n=&o=&p="
		f := newRetryFixture(t, "host")
		f.attempt(2*time.Second, "", paysFirst, "Psych-Metadata", full)
		time.Sleep(time.Second)
		first := f.roots()[0]
		equal(t, "the named Run", f.attempt(time.Minute, "", paysFirst, "Psych-Metadata", full, retryCount, "1").run, first.RunID)
		_, err := f.runtime.As(first.Scope).Retry(t.Context(), first.RunID, *f.version.Load())
		check(t, err)
		equal(t, "the entries of a retried Run", len(f.roots()[0].Metadata), 16)

		done := f.attempt(time.Minute, "", onlyWaits, "Psych-Metadata", full)
		recorded, err := evalcase.Export(t.Context(), f.Store, done.run)
		check(t, err)
		equal(t, "the label is in a recorded case", strings.Contains(string(recorded), runmeta.BodyKey), false)
	})
}

// A client may copy a Run's metadata into its next request, which must not have a reserved key.
func TestSDKRetry_HidesItsLabelFromClientsAndRules(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const metadata = `{"ticket":"7"}`
		f := newRetryFixture(t, "host")
		id := f.attempt(time.Minute, `"metadata":`+metadata+",", onlyWaits).run
		for route, field := range map[string]string{
			"/v1/runs":                "runs.0.metadata",
			"/v1/runs/" + id:          "metadata",
			"/v1/conversations/" + id: "runs.0.metadata",
		} {
			equal(t, route, f.request(http.MethodGet, route, "").Get(field).Raw, metadata)
		}
		stored := &journal.State{Started: &journal.RunStarted{Metadata: f.roots()[0].Metadata}}
		equal(t, "the entries that a rule sees", len(gate.NewCall(stored, "", nil).Metadata), 1)
	})
}

func TestSDKRetry_IsServedIfTheStoreCannotSearch(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host", func(o *psych.Options) { o.Store = struct{ journal.Store }{o.Store} })
		for _, count := range []string{"0", "1"} {
			got := f.attempt(time.Minute, "", onlyWaits, retryCount, count)
			equal(t, "attempt "+count+": "+got.body, got.status, http.StatusOK)
		}
	})
}

func TestSDKRetry_SimultaneousCopiesInAThreadStillShareARun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host")
		for i, text := range []string{onlyWaits, paysFirst} {
			var copies sync.WaitGroup
			for _, fields := range []string{"", "", `"store":true,`} {
				copies.Go(func() {
					got := f.attempt(time.Minute, fields, text, "Psych-Thread", "t")
					equal(t, got.body, got.status, http.StatusOK)
				})
			}
			copies.Wait()
			equal(t, "the Runs", len(f.roots()), i+1)
		}
	})
}

func TestSDKRetry_IsRejectedOnAnotherNode(t *testing.T) {
	f := newChatFixture(t)
	const body = `{"model":"plain","messages":[{"role":"user","content":"drop"}]}`
	waiting := f.do("ann", completions, body)
	f.urls[0] = f.urls[1]
	got := f.do("ann", completions, body, retryCount, "1")
	equal(t, got.body, got.status, http.StatusBadRequest)
	equal(t, "the named Run", got.run, waiting.run)
	f.wantRuns(1)
}
