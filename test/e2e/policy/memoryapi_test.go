package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

var backend = psych.Scope{Tenant: "acme", Principal: "backend"}

// memoryAPI returns a function that sends a request, with additional headers as names and values in turn.
func memoryAPI(n *node, published ...spec.Version) func(token, method, path, body string, headers ...string) response {
	specs := map[string]spec.Version{}
	for _, version := range published {
		specs[version.Name()] = version
	}
	api := httpapi.New(httpapi.Options{Runtime: n.runtime, Specs: func() map[string]spec.Version { return specs }, Access: access.Known{
		"ann": callers["ann"], "bob": callers["bob"], "globex": callers["globex"],
		"boss":    {Scope: psych.Scope{Tenant: "acme", Principal: "boss"}, Roles: []access.Role{access.Admin, access.Approver, access.Operator}},
		"backend": {Scope: backend, Roles: []access.Role{access.Delegate}},
	}})
	return func(token, method, path, body string, headers ...string) response {
		request, got := httptest.NewRequestWithContext(n.t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
		for pair := range slices.Chunk(append([]string{"Authorization", "Bearer " + token, "Content-Type", "application/json"}, headers...), 2) {
			request.Header.Set(pair[0], pair[1])
		}
		api.ServeHTTP(got, request)
		return response{got.Code, got.Header(), got.Body.String()}
	}
}

func TestMemory_Routes(t *testing.T) {
	const index, page = "/v1/memory/support/MEMORY.md", "<script>alert(1)</script>"
	n := startRemembering(t, nil)
	send := memoryAPI(n)
	saved := memories.NewFile(journal.MemoryKey{Scope: harness.Acme, Name: "support", Path: "MEMORY.md"}, []byte(page), []journal.Label{{Name: "untrusted"}}, "run_1", time.Now())
	check(t, openMemory(n).ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: saved}))
	got := send("ann", http.MethodGet, index, "")
	if h := got.header; got.body != page || !strings.HasPrefix(h.Get("Content-Type"), "text/plain") || h.Get("Psych-Run") != "run_1" || h.Get("Psych-Labels") != "untrusted" {
		t.Fatalf("GET = %+v", got)
	}
	etag := got.header.Get("ETag")
	for _, step := range []struct {
		token, method, path, body string
		headers                   []string
		status                    int
		// query selects the part of the response that must equal want.
		query, want string
	}{
		{"ann", "GET", "/v1/memory/support", "", nil, 200, "files.#.[path,run_id,labels.0.name]", `[["MEMORY.md","run_1","untrusted"]]`},
		{"backend", "GET", "/v1/memory", "", []string{"Psych-Principal", "ann"}, 200, "files.#.memory", `["support"]`},
		{"backend", "GET", index, "", nil, 403, "", ""},
		{"backend", "PUT", index, "x", nil, 403, "", ""},
		{"bob", "GET", index, "", nil, 404, "", ""},
		{"bob", "GET", index, "", []string{"Psych-Principal", "ann"}, 403, "", ""},
		{"globex", "DELETE", index, "", nil, 404, "", ""},
		{"boss", "GET", "/v1/memory", "", nil, 200, "files", "[]"},
		{"boss", "GET", index + "?principal=ann", "", nil, 400, "", ""},
		{"ann", "PUT", index, "\xff", nil, 400, "", ""},
		{"ann", "PUT", index, strings.Repeat("x", memories.MaxFileBytes+1), nil, 413, "", ""},
		{"ann", "PUT", index + "?clear_labels=yes", "x", nil, 400, "", ""},
		{"ann", "PUT", index + "/below", "x", nil, 400, "", ""},
		{"ann", "PUT", "/v1/memory/support/a%2F..%2Fb", "x", nil, 400, "", ""},
		{"ann", "PUT", "/v1/memory/support/", "x", nil, 400, "", ""},
		{"ann", "PUT", "/v1/memory/no%00name/a", "x", nil, 400, "", ""},
		{"ann", "PUT", index, "new", []string{"If-Match", etag}, 200, "[size,labels.0.name,run_id]", `[3,"untrusted"]`},
		{"ann", "PUT", index, "lost", []string{"If-Match", etag}, 412, "", ""},
		{"ann", "DELETE", index, "", []string{"If-Match", etag}, 412, "", ""},
		{"ann", "PUT", index + "?clear_labels=true", "newer", nil, 200, "[size,labels]", "[5]"},
		{"backend", "PUT", "/v1/memory/support/a/b.md", "", []string{"Psych-Principal", "ann"}, 200, "path", "a/b.md"},
		{"ann", "GET", "/v1/memory/support/a/", "", nil, 200, "files.#.path", `["a/b.md"]`},
		{"ann", "PUT", "/v1/memory/support//memory/a/b.md", "x", nil, 200, "path", "a/b.md"},
		{"ann", "GET", "/v1/memory/support//memory/a/", "", nil, 200, "files.#.size", "[1]"},
		{"ann", "GET", "/v1/memory/support/memory/a/b.md", "", nil, 404, "", ""},
		{"ann", "DELETE", "/v1/memory/support//memory/MEMORY.md", "", nil, 200, "", ""},
		{"ann", "PUT", index, "again", nil, 200, "size", "5"},
		{"ann", "DELETE", index, "", nil, 200, "", ""},
		{"ann", "GET", "/v1/memory/support/", "", nil, 200, "files.#.path", `["a/b.md"]`},
	} {
		if got := send(step.token, step.method, step.path, step.body, step.headers...); got.status != step.status || gjson.Get(got.body, step.query).String() != step.want {
			t.Errorf("%s %s as %s = %d %s; want %d with %s", step.method, step.path, step.token, got.status, got.body, step.status, step.want)
		}
	}
}

func TestMemory_DelegateNeedsAUser(t *testing.T) {
	n, agent := startRemembering(t, harness.NewStore(t)), remembering(t, "support", "support")
	parent := harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(agent.Spec())}}
	})
	send := memoryAPI(n, agent, parent)
	serving, stop := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { _ = n.runtime.Serve(serving) })
	defer served.Wait()
	defer stop()
	for _, scope := range []psych.Scope{harness.Acme, backend} {
		_, err := n.runtime.AgentMemory(scope, "support").Replace(t.Context(), "MEMORY.md", []byte("likes tea"), psych.MemoryOptions{})
		check(t, err)
	}
	for name, input := range map[string]string{"support": "hi", "agent": `helper {"task":"hi"}`} {
		for _, headers := range [][]string{{"Psych-Principal", "ann"}, nil} {
			body := fmt.Sprintf(`{"model":%q,"messages":[{"role":"user","content":%q}]}`, name, input)
			got := send("backend", http.MethodPost, "/v1/chat/completions", body, headers...)
			if got.status != http.StatusOK || strings.Contains(got.body, "likes tea") != (headers != nil) {
				t.Errorf("%s with %v = %d %s", name, headers, got.status, got.body)
			}
		}
	}
	got := send("backend", http.MethodPost, "/v1/chat/completions", fmt.Sprintf(`{"model":"support","messages":[{"role":"user","content":%q}]}`, writeCall("a", "x")))
	if files, err := n.runtime.AgentMemory(backend, "").List(t.Context()); len(files) != 1 || err != nil || !strings.Contains(got.body, "does not exist") {
		t.Errorf("after a write that got %+v, the delegate has %+v, %v", got, files, err)
	}
}
