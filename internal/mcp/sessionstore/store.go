package sessionstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Store holds the saved sessions of the connection that Key identifies. It implements mcpwire.SessionStore.
type Store struct {
	Key     messages.PoolKey
	Tokens  tokenstore.Store
	Journal journal.Store
	// Idle is the time after which an unused session of a client or a conversation expires.
	Idle          time.Duration
	Conversations Conversations
}

func (s Store) key(name string) tokenstore.Key {
	sum := sha256.Sum256([]byte(s.Key.Digest() + "/" + name))
	scope := s.Key.Scope()
	return tokenstore.Key{
		Owner: tokenstore.Owner{Tenant: scope.Tenant, Principal: scope.Principal, URL: s.Key.URL()},
		Name:  "session/" + hex.EncodeToString(sum[:]),
	}
}

// Load returns a saved value, or nil.
func (s Store) Load(ctx context.Context, name string) ([]byte, error) {
	record, err := s.Tokens.Load(ctx, s.key(name))
	if _, unreadable := errors.AsType[*tokenstore.Unreadable](err); err != nil && !unreadable {
		return nil, failure.New(failure.KindMcpServerUnreachable, "cannot load the MCP session from the token store", messages.OwnFault(err))
	}
	return record.Value, nil
}

// Save replaces a value.
func (s Store) Save(ctx context.Context, name string, value []byte) error {
	_, err := s.Tokens.Swap(ctx, s.key(name), 0, value)
	if conflict, ok := errors.AsType[*tokenstore.Conflict](err); ok {
		_, err = s.Tokens.Swap(ctx, s.key(name), conflict.Actual, value)
	}
	return err
}

// Delete removes a value.
func (s Store) Delete(ctx context.Context, name string) error {
	return s.Tokens.Delete(ctx, s.key(name), 0)
}

// RunEnded reports whether a Run is known to have finished or not to exist. If runID instead names a gateway
// client's session, it reports whether that session was ended or has not been used by any process for s.Idle. If it
// names a conversation's session, it reports whether that is [toolcall.SessionOver].
func (s Store) RunEnded(ctx context.Context, runID string) bool {
	if session, ok := toolcall.AsConversationSession(runID); ok {
		return s.Conversations.State(ctx, s.Key.Scope(), session, s.Idle) == toolcall.SessionOver
	}
	if toolcall.OutlivesRuns(runID) {
		saved, err := s.Load(ctx, runID)
		return err == nil && time.Since(gjson.GetBytes(saved, "used_at").Time()) >= s.Idle
	}
	runs, err := s.Journal.Runs(ctx, journal.Query{RunID: runID, Limit: 1})
	return err == nil && (len(runs) == 0 || runs[0].Status.Ended())
}
