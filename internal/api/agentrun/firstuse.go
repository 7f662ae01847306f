package agentrun

import (
	"context"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/core/requestkey"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/spec"
)

// FirstUse is the Run that received the first request with an idempotency key. A repeat of that request needs no
// published Spec, because the Run has its own copy. The zero value means that the key is new.
type FirstUse struct {
	RunID   string
	Version spec.Version
}

// FirstStart returns the Run that [Agent.StartOnRoute] has started for the caller's key. follows reports whether the route
// starts follow-ups.
func (s Service) FirstStart(ctx context.Context, route, key string, follows bool) (FirstUse, error) {
	scope := s.Caller.Scope
	routeKey := keyForRoute(route, key)
	ids := []string{admission.KeyedRunID(scope, key), admission.KeyedRunID(scope, routeKey)}
	if requestkey.IsBinary(key) { // admission rejects the request later if such a Run is another key's
		ids = append(ids, admission.LossyRunID(scope, key), admission.LossyRunID(scope, routeKey))
	}
	for _, id := range ids {
		started, err := s.Runs().Started(ctx, id)
		if err != nil {
			return FirstUse{}, err
		}
		if started != nil && !started.Draft && (started.Follows != "") == follows {
			return s.firstUse(ctx, id)
		}
	}
	return FirstUse{}, nil
}

// keyForRoute returns the key under which a request is stored if the client has first used its key on another route.
func keyForRoute(route, key string) string { return route + " " + key }

// FirstMessage returns the Run of one of the caller's conversations that received the message with a key.
func (s Service) FirstMessage(ctx context.Context, conversationID, key string) (FirstUse, error) {
	id, err := s.Engine.Conversations.FindByKey(ctx, s.Caller.Scope, conversationID, key)
	if id == "" || err != nil {
		return FirstUse{}, err
	}
	return s.firstUse(ctx, id)
}

// FirstInThread is like [Service.FirstMessage] for a thread of the named Spec. A thread's name may also be the ID of a
// conversation.
func (s Service) FirstInThread(ctx context.Context, specName, thread, key string) (FirstUse, error) {
	first, err := s.FirstMessage(ctx, conversation.ThreadID(s.Caller.Scope, specName, thread), key)
	if first.RunID != "" || err != nil || !isID(thread) || !utf8.ValidString(thread) {
		return first, err
	}
	return s.FirstMessage(ctx, thread, key)
}

func (s Service) firstUse(ctx context.Context, id string) (FirstUse, error) {
	started, err := s.Runs().Started(ctx, id)
	if started == nil {
		return FirstUse{}, err
	}
	version, err := storedspec.OfRun(ctx, "the Spec of run "+id, started)
	return FirstUse{RunID: id, Version: version}, err
}
