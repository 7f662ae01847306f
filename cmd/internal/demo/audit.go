package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const maxAuditBody = 1 << 20

const methodCall = "tools/call"

// audit is the demo server's log of which token each request carried.
type audit struct {
	mu      sync.Mutex
	entries []auditEntry
	// changed is closed and replaced after each entry.
	changed chan struct{}
}

type auditEntry struct {
	// Tenant is the owner of the request's token, or "" if the token is missing or unknown.
	Tenant string
	// Token is the token's [accessToken.serial].
	Token int
	// Rejected means that the request was not executed, because it had no valid token.
	Rejected bool
	// Method is the JSON-RPC method; "" when the request had none.
	Method string
	// Tool is set for tools/call. RunID and CallID are then set if the caller is a Run.
	Tool, RunID, CallID string
	// Received and Closed are the start and the end of the HTTP exchange. Closed is zero while it is in flight.
	Received, Closed time.Time
}

func newAudit() *audit { return &audit{changed: make(chan struct{})} }

// record logs a request. The caller must call closed at the end of the exchange.
func (a *audit) record(token accessToken, r *http.Request) (entry auditEntry, closed func(), _ error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxAuditBody))
	if err != nil {
		return auditEntry{}, nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	var message struct {
		Method string
		Params struct {
			Name string
			Meta struct {
				Call string `json:"psych/callId"`
			} `json:"_meta"`
		}
	}
	entry = auditEntry{Tenant: token.tenant, Token: token.serial, Rejected: !token.isValid(), Received: time.Now()}
	if json.Unmarshal(body, &message) == nil {
		entry.Method = message.Method
	}
	if entry.Method == methodCall {
		entry.Tool = message.Params.Name
		entry.RunID, entry.CallID, _ = strings.Cut(message.Params.Meta.Call, "/")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	index := len(a.entries)
	a.entries = append(a.entries, entry)
	close(a.changed)
	a.changed = make(chan struct{})
	return entry, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.entries[index].Closed = time.Now()
	}, nil
}

// filter returns the wanted entries, oldest first.
func (a *audit) filter(isWanted func(auditEntry) bool) []auditEntry {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.entries), func(entry auditEntry) bool { return !isWanted(entry) })
}

// calls returns all tool calls so far.
func (a *audit) calls() []auditEntry {
	return a.filter(func(entry auditEntry) bool { return entry.Method == methodCall })
}

// accepted returns the request that executed a Run's call, if there was one.
func (a *audit) accepted(runID, callID string) (auditEntry, bool) {
	found := a.filter(func(entry auditEntry) bool { return entry.RunID == runID && entry.CallID == callID && !entry.Rejected })
	if len(found) == 0 {
		return auditEntry{}, false
	}
	return found[0], true
}

func (a *audit) countListings(tenant string) int {
	return len(a.filter(func(entry auditEntry) bool { return entry.Tenant == tenant && entry.Method == "tools/list" }))
}

// awaitListing waits up to limit for the tenant's next tools/list request.
func (a *audit) awaitListing(ctx context.Context, tenant string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	before := a.countListings(tenant)
	for {
		a.mu.Lock()
		changed := a.changed
		a.mu.Unlock()
		if a.countListings(tenant) > before {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
