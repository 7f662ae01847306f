package chat

// This file handles a conversation that a chat client shares with the HTTP API. A message from the API has none of the
// labels by which a client's own messages are found.

import (
	"context"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/journal"
)

// ConversationOf returns the ID of the conversation that belongs to a client's thread ID. A conversation that the HTTP
// API has started may have no thread, so a client can pass the conversation's ID instead. ConversationOf then returns
// that ID, unless a thread with the same name exists.
func (s Service) ConversationOf(ctx context.Context, thread string) (string, error) {
	if thread == "" {
		return "", nil
	}
	id := conversation.ThreadID(s.Caller.Scope, s.Version.Name(), thread)
	if !IsRunID(thread) {
		return id, nil
	}
	if named, err := s.Newest(ctx, id); named != nil || err != nil {
		return id, err
	}
	if found, err := s.FindConversation(ctx, thread); found == nil || found.Draft {
		return id, err
	}
	return thread, nil
}

// addOriginal adds the message's first Run to runs if m was sent through the HTTP API. runs holds the Runs that a
// search for m's label has found, newest first. That search misses a Run from the HTTP API, which has no labels.
// addOriginal finds it through the message ID that [Service.History] gave m, which has the form RUN-m1. It appends the
// Run with the labels that a chat request would have set.
func (a *alignment) addOriginal(ctx context.Context, runs []journal.RunInfo, m Message) ([]journal.RunInfo, error) {
	id, isInput := strings.CutSuffix(m.ID, "-m1")
	if !isInput || !IsRunID(id) {
		return runs, nil
	}
	original, err := a.find(ctx, id)
	if original == nil {
		return runs, err
	}
	started, err := a.Runs().Started(ctx, id)
	if started == nil {
		return runs, err
	}
	original.Metadata = map[string]string{labelMessage: m.label()}
	sameText := m.Text == started.Input || (m.Text == "" && started.Input == agentrun.FilesOnly)
	if sameText && len(m.Files) == len(started.Attachments) {
		original.Metadata[labelContent] = m.contentLabel()
	}
	return append(runs, *original), nil
}

// missedOnlyAPIMessages reports whether all Runs after the Run last were started through the HTTP API. If so, a client
// whose history ends at that Run is not asking for a branch. It merely lacks messages that a backend sent while the
// client's page was open.
func (a *alignment) missedOnlyAPIMessages(ctx context.Context, last string) (bool, error) {
	if a.latest.Metadata[labelMessage] != "" {
		return false, nil
	}
	newestFirst, err := a.Runs().Search(ctx, a.filter())
	for _, run := range newestFirst {
		if run.RunID == last {
			return true, nil
		}
		if run.Metadata[labelMessage] != "" {
			break
		}
	}
	return false, err
}
