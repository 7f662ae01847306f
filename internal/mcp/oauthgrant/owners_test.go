package oauthgrant

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// fault is what happens to an owner at its next step.
type fault int

const (
	noFault fault = iota
	// crashBefore and crashAfter kill the process before or after the step.
	crashBefore
	crashAfter
	// loseResponse performs the write or request, but loses the response.
	loseResponse
	refuseConnection
	// rateLimit and unavailable respond with 429 and 503 without processing the request.
	rateLimit
	unavailable
	// timePasses advances the clock beyond any claim's lifetime. No owner takes a step.
	timePasses
	faultCount
)

// schedule is the sequence of steps in one test case. No faults occur after it ends.
type schedule struct {
	interactive bool
	owners      int
	steps       []step
}

type step struct {
	// who selects one of the processes that are waiting to take a step.
	who  int
	what fault
}

func drawSchedule(t *rapid.T) schedule {
	return schedule{
		interactive: rapid.Bool().Draw(t, "interactive"), owners: rapid.IntRange(2, 3).Draw(t, "owners"),
		steps: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) step {
			what := noFault
			if rapid.IntRange(0, 3).Draw(t, "calm") == 0 {
				what = fault(rapid.IntRange(0, int(faultCount)-1).Draw(t, "what"))
			}
			return step{rapid.IntRange(0, 5).Draw(t, "who"), what}
		}), 40, 160).Draw(t, "steps"),
	}
}

// simulation runs several owners of one grant as separate processes. They share a store and an authorization
// server that rotates refresh tokens and revokes the grant if one is reused.
type simulation struct {
	schedule
	key   messages.PoolKey
	store *memory.Store

	mu         sync.Mutex
	violations []string
	// parked holds the processes that wait for their next step.
	parked []*process
	alive  int
	// issued counts the tokens issued. child maps a refresh token to its successor. sent maps a refresh token
	// to the requests that carried it. ended reports that the grant was revoked.
	issued   int
	child    map[string]string
	sent     map[string][]*tokenRequest
	ended    bool
	inFlight map[*tokenRequest]bool
	// faulted reports that a fault was injected. refreshes counts the successful refreshes.
	faulted   bool
	refreshes int
}

type tokenRequest struct {
	by      int
	ctx     context.Context
	refused bool
	// failed reports that the sender saw the request fail.
	failed bool
}

// process is one owner. It is also that owner's token store and HTTP transport.
type process struct {
	*simulation
	number int
	next   chan fault
}

func (s *simulation) violate(format string, args ...any) {
	s.violations = append(s.violations, fmt.Sprintf(format, args...))
}

// step parks the process until it is scheduled, and returns the fault for its next step.
func (p *process) step() fault {
	p.mu.Lock()
	p.parked = append(p.parked, p)
	p.mu.Unlock()
	injected := <-p.next
	if injected == crashBefore {
		runtime.Goexit()
	}
	return injected
}

var errLost = errors.New("the response was lost")

// after applies a fault once a step has been performed.
func after(injected fault, err error) error {
	switch injected {
	case crashAfter:
		runtime.Goexit()
	case loseResponse:
		return errLost
	}
	return err
}

// Load implements [tokenstore.Store].
func (p *process) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	injected := p.step()
	record, err := p.store.Load(ctx, key)
	return record, after(injected, err)
}

// Swap implements [tokenstore.Store]. It checks that only the current owner stores tokens, and that a refresh
// token is replaced only by its successor.
func (p *process) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	injected := p.step()
	before, _ := p.store.Load(context.Background(), key)
	owner, _ := p.store.Load(context.Background(), ownershipKey(p.key))
	version, err := p.store.Swap(ctx, key, have, value, guards...)
	if err == nil && isGrant(key) && !strings.Contains(string(owner.Value), fmt.Sprintf(`"node":"%d"`, p.number)) {
		p.mu.Lock()
		p.violate("process %d has stored a token, and the owner is %s", p.number, owner.Value)
		p.mu.Unlock()
	}
	if err == nil && isGrant(key) && p.interactive {
		p.mu.Lock()
		former, _ := decode(before)
		next, _ := decode(tokenstore.Record{Value: value})
		if p.child[former.refresh.Reveal()] != next.refresh.Reveal() {
			p.violate("%q was stored in place of %q", next.refresh.Reveal(), former.refresh.Reveal())
		}
		p.mu.Unlock()
	}
	return version, after(injected, err)
}

// Delete implements [tokenstore.Store].
func (p *process) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	injected := p.step()
	err := p.store.Delete(ctx, key, have, guards...)
	p.mu.Lock()
	if err == nil && isGrant(key) && !p.ended {
		p.violate("a valid grant was deleted")
	}
	p.mu.Unlock()
	return after(injected, err)
}

// List implements [tokenstore.Store].
func (p *process) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	injected := p.step()
	keys, err := p.store.List(ctx, of)
	return keys, after(injected, err)
}

// Close implements [tokenstore.Store].
func (p *process) Close() error { return nil }

// RoundTrip sends a request to the simulated authorization server.
func (p *process) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method == http.MethodGet {
		return nil, errors.New("metadata is unavailable")
	}
	injected := p.step()
	if injected == refuseConnection {
		return nil, errors.New("connection refused")
	}
	httptrace.ContextClientTrace(request.Context()).GotConn(httptrace.GotConnInfo{})
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return nil, err
	}
	form, _ := url.ParseQuery(string(body))
	status, answer, one := p.serveToken(request.Context(), form.Get("refresh_token"), injected)
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.inFlight, one)
	}()
	_ = after(injected, nil)
	back := p.step()
	p.mu.Lock()
	one.refused = status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
	p.mu.Unlock()
	if err := after(back, nil); err != nil || injected == loseResponse {
		p.mu.Lock()
		one.refused = false
		one.failed = true
		p.mu.Unlock()
		return nil, io.ErrUnexpectedEOF
	}
	if err := request.Context().Err(); err != nil {
		p.mu.Lock()
		one.failed = true
		p.mu.Unlock()
		return nil, err
	}
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

func (p *process) serveToken(ctx context.Context, refresh string, injected fault) (int, string, *tokenRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	one := &tokenRequest{by: p.number, ctx: ctx}
	for other := range p.inFlight {
		if other.by != p.number && other.ctx.Err() == nil {
			p.violate("process %d sends while %d does", p.number, other.by)
		}
	}
	p.inFlight[one] = true
	if refresh != "" {
		// Each process renews its token after a 401, and the tokens have no lifetime, so they count as expired.
		for _, before := range p.sent[refresh] {
			if before.by != p.number && !before.refused && !before.failed {
				p.violate("process %d sends %q, which %d has sent", p.number, refresh, before.by)
			}
		}
		p.sent[refresh] = append(p.sent[refresh], one)
	}
	switch {
	case injected == rateLimit:
		return http.StatusTooManyRequests, `{"error":"slow_down"}`, one
	case injected == unavailable:
		return http.StatusServiceUnavailable, ``, one
	case p.interactive && (p.ended || p.child[refresh] != ""):
		p.ended = true
		return http.StatusBadRequest, `{"error":"invalid_grant"}`, one
	}
	p.issued++
	p.refreshes++
	if !p.interactive {
		return http.StatusOK, fmt.Sprintf(`{"access_token":"access-%d","token_type":"Bearer"}`, p.issued), one
	}
	p.child[refresh] = fmt.Sprintf("refresh-%d", p.issued)
	return http.StatusOK, fmt.Sprintf(`{"access_token":"access-%d","token_type":"Bearer","refresh_token":%q}`, p.issued, p.child[refresh]), one
}

// rounds is how many times each process renews its token.
const rounds = 3

func (s *simulation) spawn(number int) {
	p := &process{simulation: s, number: number, next: make(chan fault)}
	s.mu.Lock()
	s.alive++
	s.mu.Unlock()
	go func() {
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.alive--
		}()
		config := &messages.Grant{Type: clientCredentials}
		if s.interactive {
			config.Type = authorizationCode
		}
		keeper := NewKeeper(Options{
			Key: s.key, Config: config, Server: "crm", HTTP: &http.Client{Transport: p}, Store: p, Consents: NewConsents(p), Node: fmt.Sprint(number),
		})
		var have uint64
		for got := 0; got < rounds; {
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			var token Token
			var err error
			if have == 0 {
				token, err = keeper.Restore(ctx)
			} else {
				token, err = keeper.Renew(ctx, have, Refusal{Status: http.StatusUnauthorized})
				got++
			}
			cancel()
			_, superseded := errors.AsType[*messages.SupersededError](err)
			switch {
			case superseded:
				got-- // the actor repeats the attempt
			case failure.KindOf(err) == failure.KindAuthorizationRequired:
				s.mu.Lock()
				if !s.faulted {
					s.violate("process %d needs consent although no fault occurred: %v", number, err)
				}
				s.mu.Unlock()
				return
			case err != nil:
				time.Sleep(time.Second)
				if have != 0 {
					got-- // the error is transient
				}
			case token.Version == 0 && s.interactive:
				return // the grant was revoked
			case token.Version == have:
				s.mu.Lock()
				s.violate("process %d got the version %d that it had", number, have)
				s.mu.Unlock()
			default:
				have = token.Version
			}
		}
	}()
}

// run executes the schedule until all processes have exited.
func (s *simulation) run() {
	for number := range s.owners {
		s.spawn(number)
	}
	born := s.owners
	for at := 0; ; at++ {
		synctest.Wait()
		s.mu.Lock()
		alive, parked := s.alive, len(s.parked)
		s.mu.Unlock()
		var next step
		if at < len(s.steps) {
			next = s.steps[at]
		}
		switch {
		case alive == 0:
			return
		case at > 20_000:
			s.violate("%d processes never exit", alive)
			return
		case parked == 0:
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if next.what != noFault {
			s.faulted = true
		}
		if next.what == timePasses {
			time.Sleep(3 * time.Minute)
			continue
		}
		s.mu.Lock()
		who := next.who % parked
		p := s.parked[who]
		s.parked = append(s.parked[:who:who], s.parked[who+1:]...)
		s.mu.Unlock()
		p.next <- next.what
		synctest.Wait()
		if next.what == crashBefore || next.what == crashAfter {
			s.spawn(born) // restart the process
			born++
		}
	}
}

// Owners crash, lose responses and are delayed at random steps. In every schedule, a second owner sends a refresh token
// only after the first has seen its request fail, at most one request is in flight, and a stored token is replaced only
// by its successor.
func TestOwnership_InvariantsHoldUnderRandomFaults(t *testing.T) {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, "https://mcp.example.com/", "http", "a grant")
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(rt *rapid.T) {
		drawn := drawSchedule(rt)
		var seen []string
		testenv.Bubble(t, func(*testing.T) {
			s := &simulation{schedule: drawn, key: key, store: memory.New(), child: map[string]string{}, sent: map[string][]*tokenRequest{}, inFlight: map[*tokenRequest]bool{}}
			first := &record{
				server: oauth.Server{Issuer: "https://as.example.com", TokenEndpoint: "https://as.example.com/token"},
				client: oauth.Identity{ID: "psych", Method: methodNone}, access: secret.NewText("access-0"), obtained: time.Now(),
			}
			if drawn.interactive {
				first.refresh = secret.NewText("refresh-0")
			}
			value, err := first.encode()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.store.Swap(context.Background(), keyOf(key, first.server.Issuer), 0, value); err != nil {
				t.Fatal(err)
			}
			s.run()
			seen = s.violations
			if !s.faulted && s.refreshes == 0 {
				seen = append(seen, "nothing was refreshed")
			}
		})
		if len(seen) > 0 {
			rt.Fatalf("%s", strings.Join(seen, "\n"))
		}
	})
}
