package tenants_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// frontend serves the API and the gateway of a runtime, with the Spec "agent".
type frontend struct {
	*psych.Runtime
	t   *testing.T
	url string
}

func newFrontend(t *testing.T, options psych.Options, callers access.Authenticator, servers ...spec.Server) *frontend {
	options.Approvals, options.Lease = harness.NoApprovals, time.Hour
	options.Model = psych.UseModel(harness.ToolCaller(func(input string) []string { return []string{input} }))
	rt, versions := harness.Start(t, options), map[string]spec.Version{"agent": harness.Agent(t, nil, servers...)}
	specs := func() map[string]spec.Version { return versions }
	api := httpapi.New(httpapi.Options{Runtime: rt, Access: callers, Specs: specs})
	api.Mount(gateway.Path, gateway.New(gateway.Options{Runtime: rt, Door: api, Specs: specs}))
	server := httptest.NewServer(api)
	var serving sync.WaitGroup
	serving.Go(func() { _ = rt.Serve(t.Context()) })
	t.Cleanup(func() { serving.Wait(); server.Close() })
	return &frontend{rt, t, server.URL}
}

// reply is a complete response. Its status is 0 if the request failed.
type reply struct {
	status          int
	challenge, body string
}

// lifecyclePending is a request in flight.
type lifecyclePending struct {
	firstLine chan struct{}
	done      chan reply
}

// open sends a request. Headers are name-value pairs.
func (f *frontend) open(token, route, body string, headers ...string) lifecyclePending {
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(harness.Timeout(f.t, time.Minute), method, f.url+path, strings.NewReader(body))
	check(f.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	p := lifecyclePending{make(chan struct{}), make(chan reply, 1)}
	go func() {
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			close(p.firstLine)
			p.done <- reply{body: err.Error()}
			return
		}
		defer response.Body.Close()
		lines := bufio.NewReader(response.Body)
		first, _ := lines.ReadString('\n')
		close(p.firstLine)
		rest, err := io.ReadAll(lines)
		if err != nil {
			response.StatusCode = 0
		}
		p.done <- reply{response.StatusCode, response.Header.Get("WWW-Authenticate"), first + string(rest)}
	}()
	return p
}

// mcp sends a request of revision 2026-07-28. params ends with a comma.
func (f *frontend) mcp(token, method, params string, headers ...string) lifecyclePending {
	return f.open(token, "POST /mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"`+method+`","params":{`+params+`"_meta":{
		"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`,
		append(headers, "Mcp-Protocol-Version", "2026-07-28", "Mcp-Method", method)...)
}

func (f *frontend) listen(token string) lifecyclePending {
	return f.mcp(token, "subscriptions/listen", `"notifications":{"toolsListChanged":true},`)
}

// listenInSession opens the notification stream of a client older than 2026-07-28.
func (f *frontend) listenInSession(t *testing.T, token string) lifecyclePending {
	t.Helper()
	initialize := `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}`
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, f.url+"/mcp/agent", strings.NewReader(initialize))
	check(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"*/*"}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	check(t, err)
	check(t, response.Body.Close())
	return f.open(token, "GET /mcp/agent", "", "Mcp-Session-Id", response.Header.Get("Mcp-Session-Id"))
}

func TestRevocation_EndsEveryLongRequest(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"file token", "role", "stored token", "tenant"} {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			var calls atomic.Int64
			release := make(chan struct{})
			server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "slow", Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
				calls.Add(1)
				select {
				case <-release:
				case <-ctx.Done():
				}
				return mcptest.Text("late-result")
			}}))
			file, store, token := filepath.Join(t.TempDir(), "tokens.yaml"), harness.NewStore(t), "file"
			entry := fmt.Sprintf(`[{sha256: "%x", tenant: acme, principal: ann, roles: [approver]}]`, sha256.Sum256([]byte(token)))
			writeFile(t, file, entry)
			f := newFrontend(t, psych.Options{Store: store, MCP: &psych.MCP{}}, access.NewTokens(file), spec.Server{Name: "s", URL: server.URL()})
			otherNode := harness.Start(t, psych.Options{Store: store}).Admin()
			if loss == "stored token" {
				_, value, err := otherNode.CreateToken(t.Context(), "acme", admin.Token{Name: "t", Principal: "ann"})
				check(t, err)
				token = value.Reveal()
			}

			const start = `{"spec":"agent","input":"s__slow"}`
			waits := map[string]lifecyclePending{"wait": f.open(token, "POST /v1/runs?wait=true", start)}
			harness.Eventually(t, "the call arrives", func() bool { return calls.Load() == 1 })
			id := runIDs(t, store)[0]
			waits["call"] = f.mcp(token, "tools/call", `"name":"s__slow",`, "Mcp-Name", "s__slow")
			waits["older call"] = f.open(token, "POST /mcp/agent", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"s__slow"}}`)
			streams := map[string]lifecyclePending{
				"records": f.open(token, "GET /v1/runs/"+id+"/records", ""), "events": f.open(token, "GET /v1/runs/"+id+"/events", ""),
				"start": f.open(token, "POST /v1/runs?stream=true", start), "listen": f.listen(token),
				"older listen": f.listenInSession(t, token),
			}
			for _, stream := range streams {
				<-stream.firstLine
			}
			harness.Eventually(t, "all calls arrive", func() bool { return calls.Load() == 4 })

			status := http.StatusUnauthorized
			switch loss {
			case "file token":
				writeFile(t, file, "[]")
			case "role":
				writeFile(t, file, strings.Replace(entry, "approver", "", 1))
			case "stored token":
				check(t, otherNode.RevokeToken(t.Context(), "acme", "t", ""))
			case "tenant":
				_, err := otherNode.PutTenant(t.Context(), "acme", []byte("{}"), "")
				check(t, errors.Join(err, otherNode.DeleteTenant(t.Context(), "acme", admin.AnyETag)))
				status = http.StatusForbidden
			}
			for name, stream := range streams {
				if got := <-stream.done; got.status != http.StatusOK || strings.Contains(got.body, "tool_call_finished") {
					t.Errorf("%s: %+v", name, got)
				}
			}
			for name, wait := range waits {
				got := <-wait.done
				if got.status != status || strings.Contains(got.challenge, "resource_metadata") != (status == http.StatusUnauthorized && name != "wait") {
					t.Errorf("%s: %+v", name, got)
				}
			}

			// A response can precede the cancellation of its call, which would then still get the result.
			harness.Eventually(t, "the gateway's calls have ended", func() bool {
				runs, _ := f.Runs().Search(t.Context(), journal.Filter{Kind: journal.KindGateway})
				return len(runs) == 2 && runs[0].Status.Ended() && runs[1].Status.Ended()
			})
			close(release)
			for _, id := range runIDs(t, store) {
				var outcomes []journal.Outcome
				want := journal.OutcomeOK // an agent's Run continues
				for record, err := range f.Follow(t.Context(), id, 0) {
					check(t, err)
					switch entry := record.Entry.(type) {
					case journal.RunStarted:
						if entry.Client != "" {
							want = journal.OutcomeUnknown
						}
					case journal.ToolCallFinished:
						outcomes = append(outcomes, entry.Outcome)
					}
				}
				if len(outcomes) != 1 || outcomes[0] != want {
					t.Errorf("outcomes = %v, want one %s", outcomes, want)
				}
			}
		})
	}
}

func TestRevocation_CallerMayEndItsOwnAccess(t *testing.T) {
	t.Parallel()
	f := newFrontend(t, psych.Options{Store: harness.NewStore(t)}, nil)
	for _, route := range []string{"DELETE /v1/tenants/acme/tokens/t", "POST /v1/tenants/acme/erase?principal=ann"} {
		_, token, err := f.Admin().CreateToken(t.Context(), "acme", admin.Token{Name: "t", Principal: "ann", Roles: []access.Role{access.Admin}})
		check(t, err)
		if got := <-f.open(token.Reveal(), route, "").done; got.status != http.StatusOK && got.status != http.StatusAccepted {
			t.Errorf("%s: %+v", route, got)
		}
	}
}

func TestErase_ClosesStreamsAndRecreatesNothing(t *testing.T) {
	t.Parallel()
	_, protected := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	local := stdiotest.Launcher(t, "", stdiotest.Modern)
	local.Env, local.Home = nil, t.TempDir()
	store, tokens, launchers := harness.NewStore(t), tokenmemory.New(), map[string]launcher.Config{"local": local}
	f := newFrontend(t, psych.Options{
		Store: store, MCP: &psych.MCP{TokenStore: tokens}, Launchers: launchers, Tenants: map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}},
	}, access.Known{"ann": {Scope: lifecycleAnn}}, spec.Server{Name: "crm", URL: protected.URL(), OAuth: &spec.OAuth{}}, spec.Server{Name: "local", Launcher: "local"})
	wantData := func(when string, want bool) {
		t.Helper()
		keys, err := tokens.List(t.Context(), tokenstore.Owner{Tenant: "acme", Principal: "ann"})
		check(t, err)
		if _, err := os.Stat(stdio.Directories(launchers, lifecycleAnn)[0].Path); len(keys) > 0 != want || (err == nil) != want {
			t.Fatalf("%s: token records %v, directory error %v", when, keys, err)
		}
	}
	listening := f.listen("ann")
	<-listening.firstLine
	wantData("while listening", true)

	otherNode := harness.Start(t, psych.Options{Store: store}).Admin()
	check(t, otherNode.StartErasure(t.Context(), lifecycleAnn))
	if got := <-listening.done; got.status != http.StatusOK {
		t.Fatalf("the stream did not end: %+v", got)
	}
	// On a slow machine, the erasure may finish before the retry arrives.
	_, err := f.Probe(t.Context(), lifecycleAnn, psych.ProbeTarget{URL: "stdio:local"})
	if unfinished, _ := f.Admin().Erasures(t.Context()); len(unfinished) > 0 && failure.KindOf(err) != failure.KindBusy {
		t.Errorf("connecting during the erasure: %v", err)
	}
	check(t, f.Admin().FinishErasure(t.Context(), lifecycleAnn))
	if err != nil {
		wantData("after the erasure", false)
	}
	if got := <-f.mcp("ann", "tools/list", "").done; !strings.Contains(got.body, "crm__") {
		t.Errorf("a new request: %+v", got)
	}
	wantData("after a new request", true)
}
