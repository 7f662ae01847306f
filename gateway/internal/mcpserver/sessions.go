package mcpserver

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/mcp/sessionkey"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// recheckAfter is how long a verified session ID is cached, and so how long a process may still accept a
	// session that another process has ended.
	recheckAfter = time.Second
	maxVerified  = 4096
	noteTimeout  = 15 * time.Second
)

var (
	errUnknownSession = rejection(http.StatusNotFound, "the session does not exist; send initialize to start a new one")
	errStoreDown      = &Error{
		Code:    CodeInternal,
		Message: "the session store is unavailable; retry later",
		Status:  http.StatusServiceUnavailable,
	}
)

// Session is the content of a session ID. The zero value means that the client has no session.
type Session struct {
	Client
	// Nonce distinguishes the session from all others.
	Nonce string `json:"n"`
	// Tools is a digest of the tools that were available when the session was opened.
	Tools string `json:"t,omitempty"`
}

// Owner is the caller and Spec for which a session ID is valid.
type Owner struct {
	Scope messages.Scope
	Spec  string
}

// Sessions issues and verifies signed session IDs, and delivers a session's messages to the
// process that waits for them. Opening a session stores nothing. It is safe for concurrent use.
type Sessions struct {
	// notes stores the small values that processes exchange. If it does not support them, no sessions are opened.
	notes *storeext.Notes
	key   *sessionkey.Key

	mu       sync.Mutex
	verified map[string]verifiedSession
	waiting  map[Address]*subscription
}

type verifiedSession struct {
	Session
	owner Owner
	at    time.Time
}

// NewSessions returns a Sessions whose sessions are valid in every process that uses the store of key.
func NewSessions(key *sessionkey.Key) *Sessions {
	return &Sessions{
		notes:    key.Notes(),
		key:      key,
		verified: map[string]verifiedSession{},
		waiting:  map[Address]*subscription{},
	}
}

// Open returns a new session, or the zero value if the store does not support sessions.
func (s *Sessions) Open(client Client) Session {
	if !s.notes.Supports(inventory.EndedSession) {
		return Session{}
	}
	return Session{Client: client, Nonce: rand.Text()}
}

// ID returns the signed ID that encodes a session.
func (s *Sessions) ID(ctx context.Context, owner Owner, session Session) (string, error) {
	content, _ := json.Marshal(session) // strings and booleans
	return s.sign(ctx, owner, base64.RawURLEncoding.EncodeToString(content))
}

// Verify returns the session that an ID encodes. It fails if the ID was not issued to owner or if the session
// has ended.
func (s *Sessions) Verify(ctx context.Context, owner Owner, id string) (Session, error) {
	return s.verify(ctx, owner, id, recheckAfter)
}

// HasEnded reports whether a session that was verified earlier has ended since. It reads the store only if the last
// check is older than maxAge, and returns false if the store is unavailable.
func (s *Sessions) HasEnded(ctx context.Context, owner Owner, id string, maxAge time.Duration) bool {
	_, err := s.verify(ctx, owner, id, maxAge)
	return errors.Is(err, errUnknownSession)
}

func (s *Sessions) verify(ctx context.Context, owner Owner, id string, maxAge time.Duration) (session Session, err error) {
	if id == "" || !s.notes.Supports(inventory.EndedSession) {
		return Session{}, nil
	}
	s.mu.Lock()
	known := s.verified[id]
	s.mu.Unlock()
	if known.owner == owner && time.Since(known.at) < maxAge {
		return known.Session, nil
	}
	payload, _, _ := strings.Cut(id, ".")
	signed, err := s.sign(ctx, owner, payload)
	if err != nil {
		return Session{}, err
	}
	content, _ := base64.RawURLEncoding.DecodeString(payload)
	if !hmac.Equal([]byte(signed), []byte(id)) || json.Unmarshal(content, &session) != nil || s.read(ctx, owner.Scope, endedNote(session)) != nil {
		return Session{}, errUnknownSession
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.verified) >= maxVerified {
		clear(s.verified)
	}
	s.verified[id] = verifiedSession{session, owner, time.Now()}
	return session, nil
}

// End makes every process reject a session's ID.
func (s *Sessions) End(ctx context.Context, scope messages.Scope, session Session) error {
	err := s.put(ctx, scope, endedNote(session), []byte{1}, inventory.EndedSession.Lifetime)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.verified, func(_ string, known verifiedSession) bool { return known.Session == session })
	return err
}

func endedNote(session Session) string { return inventory.EndedSession.Name(session.Nonce) }

func (s *Sessions) sign(ctx context.Context, owner Owner, payload string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	key, err := s.key.Get(ctx)
	if err != nil {
		return "", errStoreDown
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(stable.Format("%q %q %q %s", owner.Scope.Tenant, owner.Scope.Principal, owner.Spec, payload))
	return payload + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil)), nil
}

// read returns a note, or nil if there is none or the store is unavailable.
func (s *Sessions) read(ctx context.Context, scope messages.Scope, name string) []byte {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	value, _ := s.notes.Note(ctx, scope, name)
	return value
}

func (s *Sessions) put(ctx context.Context, scope messages.Scope, name string, value []byte, ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTimeout)
	defer cancel()
	switch err := s.notes.PutNote(ctx, scope, name, value, ttl); {
	case errors.Is(err, quota.ErrFull):
		return &Error{Code: CodeInternal, Message: err.Error(), Status: http.StatusConflict}
	case err != nil:
		return errStoreDown
	default:
		return nil
	}
}

// maxClientName limits a client's name, in runes.
const maxClientName = 80

// Client is what a client declared about itself. It is encoded in session IDs.
type Client struct {
	// Name is the printable part of its name and version. It may be empty.
	Name string `json:"c,omitempty"`
	// Forms and URLs are the elicitation modes that it supports.
	Forms bool `json:"f,omitempty"`
	URLs  bool `json:"u,omitempty"`
	// Apps means that it declares the extension for MCP Apps.
	Apps bool `json:"a,omitempty"`
}

// ParseClient reads the clientInfo and capabilities objects, which may be nil.
func ParseClient(info, capabilities []byte) Client {
	kept := 0
	client := Client{Name: strings.TrimSpace(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || kept == maxClientName {
			return -1
		}
		kept++
		return r
	}, rawjson.Text(info, "name")+" "+rawjson.Text(info, "version")))}
	if modes := rawjson.Member(capabilities, "elicitation"); rawjson.FirstByte(modes) == '{' {
		client.URLs = rawjson.IsSet(rawjson.Member(modes, "url"))
		client.Forms = rawjson.IsSet(rawjson.Member(modes, "form")) || !client.URLs
	}
	client.Apps = rawjson.IsObject(rawjson.Member(rawjson.Member(capabilities, "extensions"), "io.modelcontextprotocol/ui"))
	return client
}
