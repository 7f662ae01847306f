package mcpwire

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/net/cookies"
	"github.com/psych-systems/psych-go/messages"
)

// SessionStore saves the IDs and cookies of MCP sessions, so that a durable Run can continue its session from another
// connection or process. The stored values are secrets.
type SessionStore interface {
	// Load returns the value that is saved under name, or nil if there is none.
	Load(ctx context.Context, name string) ([]byte, error)
	Save(ctx context.Context, name string, value []byte) error
	Delete(ctx context.Context, name string) error
	// RunEnded reports whether a Run is known to be finished.
	RunEnded(ctx context.Context, runID string) bool
}

// collectedGrace is how long a task's session ID stays in the store after the task's result has been fetched. If this
// process dies before the Run records the result, the recovering process needs that session to fetch it again.
const collectedGrace = time.Minute

// persistence tracks the MCP sessions that a Session has saved in its [SessionStore], so that they can be deleted when
// they are no longer needed. saved is keyed by the name in the store: a Run's ID, or the idempotency key of a call that
// became a task.
type persistence struct {
	store SessionStore

	mu sync.Mutex
	// label is the [Session.Label] that was last seen for a Run's private session. dirty is true while that session
	// still has to be saved.
	label   string
	dirty   bool
	savedAt time.Time
	saved   map[string]savedSession
}

type savedSession struct {
	runID string
	// obsoleteAt is when the saved session may be deleted. It is zero for as long as the Run may need it.
	obsoleteAt time.Time
}

// storedSession is the form in which an MCP session is saved, as JSON, in a [SessionStore].
type storedSession struct {
	ID    string `json:"id"`
	Label string `json:"label,omitempty"`
	// Cookies are in Set-Cookie syntax. A load balancer may need them to find the session.
	Cookies []string `json:"cookies,omitempty"`
	// UsedAt is when the session was last saved.
	UsedAt time.Time `json:"used_at,omitzero"`
}

// load returns the session that is saved in the store under name, or nil if there is none or it cannot be decoded.
// label is the session's random name; see [Session.Label].
func (s *Session) load(ctx context.Context, name string) (saved *negotiated, label string, err error) {
	value, err := s.persistence.store.Load(ctx, name)
	var stored storedSession
	if err != nil || json.Unmarshal(value, &stored) != nil {
		return nil, "", err
	}
	jar := &cookies.Jar{}
	response := http.Response{Header: http.Header{"Set-Cookie": stored.Cookies}}
	jar.SetCookies(s.wire.target, response.Cookies())
	return &negotiated{version: s.version, session: stored.ID, jar: jar}, stored.Label, nil
}

// Persist lets durable Runs continue the server's session from another connection or process. From now on s saves
// session IDs in store, and closing s does not end the session on the server while an unfinished Run needs it.
//
// If runID is not empty, s is that Run's private session. If store holds an earlier session of the Run and the server
// still has it, s switches to that one. Call Persist before any other method, and close s if it fails.
func (s *Session) Persist(ctx context.Context, store SessionStore, runID string) error {
	err := s.restore(ctx, store, runID)
	// The next request of a gateway client or a conversation may reach another process, which must find this session in
	// the store. So save it now instead of at the first tool call.
	if err == nil && toolcall.OutlivesRuns(runID) {
		s.saveRunSession(ctx, runID)
	}
	return err
}

func (s *Session) restore(ctx context.Context, store SessionStore, runID string) error {
	stream, ok := s.exchanger.(*streamable)
	if !ok || s.sessionID() == "" {
		return nil
	}
	p := &s.persistence
	p.store = store
	p.saved = map[string]savedSession{}
	if runID == "" {
		return nil
	}
	previous, label, err := s.load(ctx, runID)
	if previous == nil {
		return err
	}
	if toolcall.OutlivesRuns(runID) && store.RunEnded(ctx, runID) {
		stream.deleteSession(previous)
		return store.Delete(ctx, runID)
	}
	_, fault := stream.sendOnce(ctx, &Message{Method: methodListTools, Params: []byte("{}"), Credential: stream.credential}, previous)
	if fault != nil && (isTemporary(fault) || fault.isAbandoned()) {
		return connectError(s.options, fault)
	}
	p.saved[runID] = savedSession{runID: runID}
	if fault == nil {
		p.label = label
		restored := &negotiated{version: s.version, session: previous.session, label: label}
		if unused := stream.agreed.Swap(restored); unused.session != restored.session {
			stream.deleteSession(unused)
		}
		if stream.Jar != nil {
			stream.Jar.SetCookies(stream.target, previous.jar.Cookies(stream.target))
		}
	}
	return nil
}

// sessionID returns the current Mcp-Session-Id, or "".
func (s *Session) sessionID() string {
	if stream, ok := s.exchanger.(*streamable); ok {
		return stream.agreed.Load().session
	}
	return ""
}

// saveRunSession saves the ID of a Run's private session if it has changed, so that another process can continue the
// session. runID is "" for the session that Runs share.
//
// It returns the session's label, a random name by which a Run can notice that the session was replaced and its state
// lost. The label is "" for a shared session and for a Streamable HTTP server without sessions. A stdio session has a
// label even if it is shared, because its process holds state.
func (s *Session) saveRunSession(ctx context.Context, runID string) string {
	_, isProcess := s.exchanger.(*stdio)
	if runID == "" && !isProcess {
		return ""
	}
	stream, overHTTP := s.exchanger.(*streamable)
	if !overHTTP {
		return s.label
	}
	p := &s.persistence
	p.mu.Lock()
	defer p.mu.Unlock()
	agreed := stream.agreed.Load()
	if agreed.session == "" {
		return ""
	}
	if agreed.label != p.label {
		p.label = agreed.label
		p.dirty = p.store != nil
	}
	// The session of a gateway client or a conversation is saved again from time to time, to record that it is still in use.
	saveDue := p.store != nil && toolcall.OutlivesRuns(runID) && time.Since(p.savedAt) > toolcall.SessionSaveInterval
	if p.dirty || saveDue {
		p.saved[runID] = savedSession{runID: runID}
		p.savedAt = time.Now()
		p.dirty = !s.save(ctx, runID, storedSession{ID: agreed.session, Label: p.label, UsedAt: p.savedAt})
	}
	return p.label
}

func (s *Session) save(ctx context.Context, name string, stored storedSession) bool {
	if jar := s.wire.Jar; jar != nil {
		for _, cookie := range jar.Cookies(s.wire.target) {
			stored.Cookies = append(stored.Cookies, cookie.String())
		}
	}
	value, _ := json.Marshal(stored) // strings and the current time
	ctx, cancel := context.WithTimeout(ctx, s.options.ProbeTimeout)
	defer cancel()
	err := s.persistence.store.Save(ctx, name, value)
	if err != nil {
		s.options.Logger.Warn("cannot save the MCP session; another process cannot continue it", zap.String("server", s.options.Server), zap.Error(err))
	}
	return err == nil
}

// saveTaskSession saves the ID of the current session for a call that has just become a task. A server may show a task
// only to the session that created it, and the Run may poll the task later from another connection or process. Nothing
// is saved if the session has no store, or if the Run does not poll the task itself.
func (s *Session) saveTaskSession(ctx context.Context, call *messages.CallTool) {
	p := &s.persistence
	if p.store == nil || !call.GetDetach() {
		return
	}
	s.save(ctx, call.GetIdempotencyKey(), storedSession{ID: s.sessionID()})
	for _, name := range p.track(call, time.Time{}) {
		_ = p.store.Delete(ctx, name) // a leftover is never read again
	}
}

// track records obsoleteAt as the time after which the saved session of a call's task may be deleted from the store.
//
// A zero obsoleteAt means that the task is new and its session is still needed. In that case track also removes the
// expired entries of p.saved, and returns their names. The caller must delete them from the store.
func (p *persistence) track(call *messages.CallTool, obsoleteAt time.Time) (obsolete []string) {
	if p.store == nil || !call.GetDetach() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.saved[call.GetIdempotencyKey()] = savedSession{call.GetRunId(), obsoleteAt}
	if !obsoleteAt.IsZero() {
		return nil
	}
	for name, saved := range p.saved {
		if !saved.obsoleteAt.IsZero() && time.Now().After(saved.obsoleteAt) {
			delete(p.saved, name)
			obsolete = append(obsolete, name)
		}
	}
	return obsolete
}

// taskSession returns the saved session in which the task of the given call was created. It returns nil if that is the
// current session, or if none was saved.
func (s *Session) taskSession(ctx context.Context, call *messages.CallTool) (previous *negotiated, err error) {
	if s.persistence.store != nil && call.GetDetach() {
		previous, _, err = s.load(ctx, call.GetIdempotencyKey())
	}
	if previous != nil && previous.session == s.sessionID() {
		previous = nil
	}
	return previous, err
}

// release deletes the saved sessions that are no longer needed, because the task's result has been fetched or the Run
// has finished. It is called when the Session closes. If needed is true, some saved sessions remain, and the caller
// must not end the session on the server.
func (p *persistence) release(timeout time.Duration) (needed bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, saved := range p.saved {
		if saved.obsoleteAt.IsZero() && !p.store.RunEnded(ctx, saved.runID) {
			needed = true
			continue
		}
		_ = p.store.Delete(ctx, name) // a leftover is never read again
		delete(p.saved, name)
	}
	return needed
}
