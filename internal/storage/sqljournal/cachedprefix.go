package sqljournal

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// placeholder stands in for the last cached message while a history is decoded. Each stored message links to the one
// before it, and the decoder follows those links backwards. The placeholder has no link, so the decoder stops there,
// and [cachedPrefix.restore] then replaces it with the cached messages.
const placeholder = `{}`

// cachedPrefix saves reading the messages of a Run's history that this process has already cached. For example, if it
// has cached messages 1-600 of a conversation and another process has added two, only those two are read.
//
// The cache is used only if the stored history contains the digest of the last cached message. That digest covers all
// earlier messages, so they match too. A history that branches off earlier, as after an edit, is read in full.
type cachedPrefix struct {
	messages []model.Message
	// last is the digest of the last cached message, or "" if nothing is cached. reached is set once the decoder has
	// requested that digest, which proves that the stored history starts with the cached messages.
	last    string
	reached bool
}

// findCached returns the cached messages of the conversation that a Run belongs to. start is the body of the Run's
// start record. The result is empty if nothing is cached, or if the record refers to no stored history.
func findCached(cache historycache.Cache, start []byte) cachedPrefix {
	if cache.Budget == nil {
		return cachedPrefix{}
	}
	fields := gjson.GetManyBytes(start, "scope.tenant", "scope.principal", "conversation", "last_message")
	history, _ := cache.Get(membudget.Scope{Tenant: fields[0].Str, Principal: fields[1].Str}, fields[2].Str)
	if fields[3].Str == "" {
		return cachedPrefix{}
	}
	return cachedPrefix{messages: history.Messages, last: history.Last()}
}

// reach is called with each digest that the decoder requests. It reports whether that is the digest of the last cached
// message, and if so sets c.reached.
func (c *cachedPrefix) reach(digest string) bool {
	found := c.last != "" && digest == c.last
	c.reached = c.reached || found
	return found
}

// restore puts the cached messages at the start of the history in a decoded run_started record, in place of the
// [placeholder]. It does so only if the decoder has reached the last cached message. It then resets c, which does not
// apply to later records.
func (c *cachedPrefix) restore(record *journal.Record) {
	if started, ok := record.Entry.(journal.RunStarted); ok && c.reached {
		if added := started.History[1:]; len(added) == 0 {
			started.History = c.messages
		} else {
			started.History = slices.Concat(c.messages, added)
		}
		record.Entry = started
	}
	*c = cachedPrefix{}
}
