package bench_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// neighbour is one way in which a tenant can take a shared resource.
type neighbour struct {
	name string
	// callers is the number of concurrent requests of the noisy tenant, and of the ordinary one.
	callers int
	// sqlite selects that store instead of PostgreSQL, and config holds further lines of the configuration.
	sqlite bool
	config string
	// quietTask and quietInterval replace the defaults of the quiet tenant's Runs.
	quietTask     string
	quietInterval time.Duration
	// blocks means that the noisy tenant's requests may get no response.
	blocks bool
	// prepare creates the noisy tenant's data and returns its request.
	prepare func(testing.TB, *sharedNode) tenantRequest
	// ordinary replaces the ordinary tenant's request, if the noisy tenant differs only in its stored data.
	ordinary func(testing.TB, *sharedNode) tenantRequest
}

var neighbours = []neighbour{
	{name: "Compilation", callers: 4, prepare: complexRule},
	{name: "Validation", callers: 4, prepare: longAllowList},
	{name: "Status reads", callers: 16, config: "serve: {memory_bytes: 75MiB}", prepare: largeSteering},
	{name: "Listings", callers: 100, prepare: manyConversations},
	{
		name: "Stalled results", callers: 24, config: "serve: {memory_bytes: 75MiB}", blocks: true, prepare: stalledResults,
		quietTask: "large", quietInterval: 50 * time.Millisecond,
	},
	{name: "Locked rows", callers: 8, blocks: true, prepare: lockedRows},
	{name: "Connections", callers: 12, config: "serve: {connections: 20}", prepare: manyUsers},
	{
		name: "Expired notes", callers: 4, sqlite: true, prepare: expiredNotes,
		ordinary: func(t testing.TB, s *sharedNode) tenantRequest { return keyedMessages(t, s, "ordinary") },
	},
	{name: "Idle growth", callers: 4, prepare: queuedBehindApprovals},
}

// complexRule submits a condition whose type doubles 15 times.
func complexRule(_ testing.TB, s *sharedNode) tenantRequest {
	policy := `{"rules":[{"name":"r","then":"deny","when":"[1]` + strings.Repeat(".map(a,{a:a})", 15) + `.size() > 0"}]}`
	return func(ctx context.Context, _, _ int) error {
		_, err := s.do(ctx, "noisy", http.MethodPut, "/v1/tenants/noisy", policy, "If-Match", "*")
		if err != nil && strings.Contains(err.Error(), "400") && strings.Contains(err.Error(), "too complex") {
			return nil
		}
		return fmt.Errorf("the rule was not rejected as too complex: %w", err)
	}
}

// longAllowList publishes a Spec whose sub-agent has 20,000 names in allow.
func longAllowList(t testing.TB, s *sharedNode) tenantRequest {
	definition := specAllowing(t, sized(20, 20_000), s.toolsURL)
	_, err := s.do(t.Context(), "noisy", http.MethodPut, "/v1/specs/long", definition)
	must(t, err)
	return func(ctx context.Context, _, _ int) error {
		_, err := s.do(ctx, "noisy", http.MethodPut, "/v1/specs/long", definition, "If-Match", "*")
		return err
	}
}

// largeSteering reads the status of a Run that has 32 unread steering messages of 1 MB.
func largeSteering(t testing.TB, s *sharedNode) tenantRequest {
	id := s.startWaiting(t)
	for range sized(2, 32) {
		_, err := s.do(t.Context(), "noisy", http.MethodPost, "/v1/conversations/"+id+"/messages",
			fmt.Sprintf(`{"mode":"steer","input":%q}`, incompressible(sized(1000, 1_000_000))))
		must(t, err)
	}
	return func(ctx context.Context, _, _ int) error {
		size, err := s.discard(ctx, "noisy", "/v1/runs/"+id)
		if err == nil && size < sized[int64](2*1000, 32*1_000_000) {
			err = fmt.Errorf("the status has only %d bytes", size)
		}
		return err
	}
}

// manyConversations lists 1,000 of 100,000 conversations, which are copies of a real one.
func manyConversations(t testing.TB, s *sharedNode) tenantRequest {
	must(t, s.complete(t.Context(), "noisy", ""))
	const columns = "tenant, principal, spec, status, kind, version, reason, expires_at, owner, format, preview"
	count := sized(20, 100_000)
	s.exec(t, fmt.Sprintf(`INSERT INTO runs (run_id, started_at, changed_at, %[1]s)
		SELECT 'run_' || i, started_at - i, changed_at - i, %[1]s FROM runs, generate_series(1, %[2]d) i WHERE tenant = 'noisy'`, columns, count))
	s.exec(t, `WITH original AS (SELECT min(id) AS id FROM runs WHERE tenant = 'noisy')
		INSERT INTO records (run, seq, at, type, body, tracked) SELECT runs.id, seq, at, type, body, tracked FROM original, runs, records
		WHERE runs.tenant = 'noisy' AND runs.id > original.id AND records.run = original.id`)
	s.exec(t, `ANALYZE`)
	return func(ctx context.Context, _, _ int) error {
		body, err := s.do(ctx, "noisy", http.MethodGet, "/v1/conversations?limit=1000", "")
		var page struct{ Conversations []struct{} }
		if err == nil && (json.Unmarshal(body, &page) != nil || len(page.Conversations) != min(count+1, 1000)) {
			err = fmt.Errorf("the page has %d conversations: %.400s", len(page.Conversations), body)
		}
		return err
	}
}

// stalledResults has three tenants call a tool whose result of 5 MB never ends.
func stalledResults(t testing.TB, s *sharedNode) tenantRequest {
	tenants := []string{"noisy", "noisy2", "noisy3"}
	for _, tenant := range tenants {
		_, err := s.start(t.Context(), tenant, "", "stall", false)
		must(t, err)
		s.await(t, s.stalled, "a call of the stalling tool")
	}
	return func(ctx context.Context, caller, _ int) error {
		_, err := s.start(ctx, tenants[caller%len(tenants)], "", "stall", true)
		return err
	}
}

// lockedRows has another database client lock the rows of Runs that then try to record their model's response. The
// tenant keeps starting Runs.
func lockedRows(t testing.TB, s *sharedNode) tenantRequest {
	for range sized(2, 32) {
		s.startWaiting(t)
	}
	tx, err := s.db.BeginTx(t.Context(), nil) // the end of the test rolls it back
	must(t, err)
	_, err = tx.ExecContext(t.Context(), `SELECT FROM runs WHERE tenant = 'noisy' FOR UPDATE`)
	must(t, err)
	return func(ctx context.Context, _, n int) error {
		if n%10 == 1 { // the blocked commits are spread over the measurement
			signal(s.proceed)
		}
		return s.complete(ctx, "noisy", "")
	}
}

// manyUsers executes the Runs of 900 users, each of whom needs a connection.
func manyUsers(_ testing.TB, s *sharedNode) tenantRequest {
	return func(ctx context.Context, _, n int) error {
		return s.complete(ctx, "backend", fmt.Sprint("user", n%900))
	}
}

// expiredNotes sends keyed messages beside a million expired notes.
func expiredNotes(t testing.TB, s *sharedNode) tenantRequest {
	batch := sized(100, 20_000) // one transaction would lock the server out for longer than its lease
	for i := range sized(1, 50) {
		s.exec(t, fmt.Sprintf(`INSERT INTO notes (tenant, principal, name, value, expires_at)
			WITH RECURSIVE n (i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i < %d)
			SELECT 'noisy', 'user', printf('old/%%07d', i), x'00', i FROM n`, i*batch+1, (i+1)*batch))
	}
	s.exec(t, `PRAGMA wal_checkpoint(TRUNCATE)`)
	return keyedMessages(t, s, "noisy")
}

// keyedMessages sends messages with idempotency keys, which are stored as notes.
func keyedMessages(t testing.TB, s *sharedNode, user string) tenantRequest {
	var conversations [4]string
	for i := range conversations {
		run, err := s.start(t.Context(), user, "", "reply", true)
		must(t, err)
		conversations[i] = run.ID
	}
	return func(ctx context.Context, caller, n int) error {
		_, err := s.do(ctx, user, http.MethodPost, "/v1/conversations/"+conversations[caller%len(conversations)]+"/messages",
			`{"input":"again","wait":true}`, "Idempotency-Key", fmt.Sprint("key", n))
		return err
	}
}

// queuedBehindApprovals leaves 200 messages queued behind approvals, and executes each Run for a new user.
func queuedBehindApprovals(t testing.TB, s *sharedNode) tenantRequest {
	concurrently(t, sized(1, 8), sized(1, 25), func(ctx context.Context) error {
		run, err := s.start(ctx, "noisy", "", "write", true)
		if err != nil || run.Status != "suspended" {
			return fmt.Errorf("a Run that needs approval is %q: %v", run.Status, err)
		}
		_, err = s.do(ctx, "noisy", http.MethodPost, "/v1/conversations/"+run.ID+"/messages", `{"input":"later"}`)
		return err
	})
	return func(ctx context.Context, _, n int) error { return s.complete(ctx, "backend", fmt.Sprint("user", n)) }
}
