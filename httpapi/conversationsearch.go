package httpapi

import (
	"cmp"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

// No index covers titles, so a search reads the caller's conversations, newest first, in batches of searchBatch. It starts no
// batch after searchTimeout.
const (
	searchBatch   = 250
	searchTimeout = 10 * time.Second
)

// searchConversations lists the caller's own conversations that match filter, and whose title or first message contains
// the query parameter "search".
func (a *API) searchConversations(r request, filter journal.Filter) (response, error) {
	query := r.URL.Query()
	if len(query["search"]) > 1 || query.Has("thread") {
		return response{}, invalid(`the filter "search" must be given once, and cannot be combined with "thread"`)
	}
	if text := query.Get("search"); runindex.Clean(text) != text {
		return response{}, invalid(`the filter "search" must be UTF-8 without NUL characters`)
	}
	own := r.caller.Scope
	if cmp.Or(query.Get("tenant"), own.Tenant) != own.Tenant || cmp.Or(query.Get("principal"), own.Principal) != own.Principal {
		return response{}, invalid(`the filter "search" covers only your own conversations; omit "tenant" and "principal", or use "q"`)
	}
	filter.Tenant = own.Tenant
	filter.Principal = own.Principal
	found, err := a.findOwnConversations(r, filter, strings.ToLower(query.Get("search")))
	return listOf("conversations", found), err
}

// findOwnConversations returns the first page of the caller's conversations that match filter and contain text, which is in
// lower case.
func (a *API) findOwnConversations(r request, filter journal.Filter, text string) (matches []titledConversation, _ error) {
	titles, err := a.ownTitles(r)
	if err != nil {
		return nil, err
	}
	limit := cmp.Or(filter.Limit, journal.DefaultLimit)
	filter.Limit = searchBatch
	for started := time.Now(); time.Since(started) < searchTimeout; {
		batch, err := a.runs.Conversations(r.Context(), filter)
		if len(batch) == 0 {
			return matches, err
		}
		for _, found := range batch {
			filter.Before = found.LastRunID
			titled := titledConversation{found, titles[inventory.Title.Name(found.ID)]}
			contains, err := a.conversationContains(r, titled, text)
			if err != nil {
				return nil, err
			}
			if contains {
				matches = append(matches, titled)
			}
			if len(matches) == limit {
				return matches, nil
			}
		}
	}
	return nil, failure.New(failure.KindBusy, `the search took too long; select a shorter period with "since" and "until"`, nil)
}

// ownTitles returns the titles of the caller's conversations, by the name of their note.
func (a *API) ownTitles(r request) (map[string]string, error) {
	notes, err := a.engine.Features.Notes.NotesWithPrefix(r.Context(), r.caller.Scope, inventory.Title.Name(""))
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, runstore.Failure(err)
	}
	titles := map[string]string{}
	for _, note := range notes {
		titles[note.Name], _ = rawjson.String(note.Value)
	}
	return titles, nil
}

// conversationContains reports whether a conversation's title, or the searchable start of its first message, contains
// text, which is in lower case.
func (a *API) conversationContains(r request, found titledConversation, text string) (bool, error) {
	if strings.Contains(strings.ToLower(found.Title), text) || strings.Contains(strings.ToLower(found.InputPreview), text) {
		return true, nil
	}
	if utf8.RuneCountInString(found.InputPreview) < runindex.PreviewRunes {
		return false, nil
	}
	// The preview is only the start of a longer message. The filter Text reads further without loading the message, but
	// it also matches the Run's ID and answer, and an encrypted store rejects it. So load the message to confirm a match.
	ctx := r.Context()
	if !a.isEncrypted() {
		first := journal.Query{Tenant: found.Scope.Tenant, RunID: found.ID}
		candidates, err := a.runs.SearchForDisplay(ctx, journal.Filter{Query: first, Text: text})
		if len(candidates) == 0 {
			return false, err
		}
	}
	defer membudget.Mark(ctx)()
	started, err := a.runs.Started(ctx, found.ID)
	if started == nil {
		return false, err
	}
	return strings.Contains(runindex.SearchText(started.Input), text), nil
}

// isEncrypted reports whether the store encrypts conversations, and so cannot search them by text.
func (a *API) isEncrypted() bool {
	return storeext.EncryptionOf(a.engine.Features.Internal).On
}
