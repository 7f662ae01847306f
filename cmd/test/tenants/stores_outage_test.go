package tenants_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	neturl "net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	journalpg "github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/spec"
)

// relay forwards connections to a database, and stops forwarding while it is silent, as a partition does.
type relay struct{ silent atomic.Bool }

// start returns the database's URL through the relay.
func (r *relay) start(t *testing.T, database string) string {
	url, _ := neturl.Parse(database)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func(target string) {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			if server, err := new(net.Dialer).DialContext(context.Background(), "tcp", target); err == nil {
				go r.forward(client, server)
				go r.forward(server, client)
			} else {
				_ = client.Close()
			}
		}
	}(url.Host)
	url.Host = listener.Addr().String()
	return url.String()
}

func (r *relay) forward(from, to net.Conn) {
	defer to.Close()
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		for r.silent.Load() {
			time.Sleep(10 * time.Millisecond)
		}
		if _, writeErr := to.Write(buffer[:n]); err != nil || writeErr != nil {
			return
		}
	}
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// requestRoute calls a route with a plausible request. It returns the status and the body, or 0 and the error.
func requestRoute(t *testing.T, api http.Handler, pattern, specName, runID string) (int, string) {
	method, route, _ := strings.Cut(pattern, " ")
	route = strings.NewReplacer("{run}", runID, "{conversation}", runID, "{spec}", specName, "{tenant}", harness.Acme.Tenant, "{n}", "1").Replace(route)
	body := `{}`
	switch {
	case route == "/v1/runs":
		body = `{"spec":"` + specName + `","input":"hello"}`
	case strings.HasSuffix(route, "/completions"):
		body = `{"model":"` + specName + `","messages":[{"role":"user","content":"hello"}]}`
	case strings.HasSuffix(route, "/follow-up"), strings.HasSuffix(route, "/messages"):
		body = `{"input":"hello"}`
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // a store retries for 25 seconds
	defer cancel()
	request := httptest.NewRequestWithContext(ctx, method, pathParameter.ReplaceAllString(route, "x"), strings.NewReader(body))
	request.Header.Set("Authorization", "Bearer ann")
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	if api.ServeHTTP(response, request); ctx.Err() != nil {
		return 0, ctx.Err().Error()
	}
	text, _ := io.ReadAll(response.Body)
	return response.Code, string(text)
}

func TestAPI_RespondsPromptlyWith503WhileTheDatabaseIsDown(t *testing.T) {
	t.Parallel()
	for _, outage := range []string{"stopped", "partitioned"} {
		t.Run(outage, func(t *testing.T) {
			t.Parallel()
			server, link := postgrestest.Start(t), &relay{}
			database := server.Database()
			store, version := open(t, journalpg.Open, link.start(t, database)), harness.Agent(t, nil)
			name := version.Spec().Name
			runtime := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput()})
			api := httpapi.New(httpapi.Options{
				Runtime: runtime, Specs: func() map[string]spec.Version { return map[string]spec.Version{name: version} }, AdmitOnly: true,
				Access: access.Known{"ann": {Scope: harness.Acme, Roles: []access.Role{access.Admin, access.Approver, access.Operator}}},
			})
			runID, err := runtime.Admit(t.Context(), harness.Acme, version, "hello")
			if err != nil {
				t.Fatal(err)
			}
			end := server.Resume
			if outage == "stopped" {
				server.Crash()
			} else {
				link.silent.Store(true)
				end = func() { link.silent.Store(false) }
			}
			if status, body := requestRoute(t, api, "GET /v1/runs", name, runID); status != http.StatusServiceUnavailable {
				t.Errorf("the first request got %d %s", status, body)
			}
			needDatabase := []string{"POST /v1/runs", "GET /v1/runs/{run}", "GET /v1/runs/{run}/events", "POST /v1/runs/{run}/cancel", "GET /v1/audit",
				"GET /v1/conversations", "POST /v1/conversations/{conversation}/messages", "POST /v1/chat/completions", "GET /v1/usage", "GET /readyz"}
			var requests sync.WaitGroup
			for _, pattern := range slices.DeleteFunc(api.Routes(), func(pattern string) bool { return !strings.Contains(pattern, " ") }) {
				requests.Go(func() {
					status, body := requestRoute(t, api, pattern, name, runID)
					failed := status == 0 || status == http.StatusInternalServerError || slices.Contains(needDatabase, pattern) && status != http.StatusServiceUnavailable
					if failed || pattern != "GET /readyz" && status >= 500 && strings.Contains(body, "127.0.0.1") {
						t.Errorf("%s: %d %.200s", pattern, status, body)
					}
				})
			}
			requests.Wait()
			end()
			harness.WaitUntil(t, "a start", func() bool {
				status, _ := requestRoute(t, api, "POST /v1/runs", name, runID)
				return status/100 == 2
			})
			if runs := server.Count(path.Base(database), "SELECT count(*) FROM psych_journal.runs WHERE status <> 'aborted'"); runs != 2 {
				t.Errorf("the journal has %d Runs, want only the two that were accepted", runs)
			}
		})
	}
}

func TestJournal_ReadsARotatedPasswordFile(t *testing.T) {
	t.Parallel()
	server, file := postgrestest.Start(t), filepath.Join(t.TempDir(), "pgpass")
	url, _ := neturl.Parse(server.Database())
	database := path.Base(url.Path)
	server.Do(database, "CREATE ROLE rotated SUPERUSER LOGIN PASSWORD 'first'")
	setPassword := func(password string) {
		if err := os.WriteFile(file, []byte("*:*:*:rotated:"+password+"\n"), 0o600); err != nil {
			t.Error(err)
		}
	}
	setPassword("first")
	query := url.Query()
	query.Set("passfile", file) // what PGPASSFILE sets
	url.User, url.RawQuery = neturl.User("rotated"), query.Encode()
	store := open(t, journalpg.Open, url.String())

	server.Do(database, "ALTER ROLE rotated PASSWORD 'second'")
	server.Do(database, "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename = 'rotated'")
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if _, err := store.Runs(ctx, journal.Query{}); err == nil {
		t.Fatal("the old password still works")
	}
	defer time.AfterFunc(300*time.Millisecond, func() { setPassword("second") }).Stop() // the file lags behind the server
	if err := store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0, storeStarted)); err != nil {
		t.Error(err)
	}
}
