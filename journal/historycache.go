package journal

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/model"
)

// EncodeContext returns the same as [Encoder.Encode]. Given the context of [Store.Append], it does not encode the
// messages of a follow-up's history that the runtime has recently stored.
func (e *Encoder) EncodeContext(ctx context.Context, record Record) (Stored, error) {
	entry, _ := record.Entry.(RunStarted)
	cache := historycache.From(ctx)
	if entry.Follows == "" || len(entry.History) < historycache.MinMessages || cache.Budget == nil {
		return e.Encode(record)
	}
	known, _ := cache.Get(membudget.Scope(entry.Scope), entry.Conversation)
	history, err := extendHistory(known, entry.History)
	if err != nil || history.Last() == "" {
		return e.Encode(record)
	}
	files := entry.Files
	entry.History = nil
	entry.Files = nil
	record.Entry = entry
	stored, err := e.Encode(record)
	if err != nil {
		return Stored{}, err
	}
	start := newStoredStart(entry)
	start.Attachments = storeParts(entry.Attachments, new([]Document))
	start.FileList = storeFileList(files, &stored.Documents)
	start.LastMessage = history.Last()
	start.Excerpts = slices.ContainsFunc(history.Messages, func(m model.Message) bool { return m.Full != nil })
	stored.Documents = slices.Grow(stored.Documents, len(history.Documents))
	var size int64
	for _, document := range history.Documents {
		stored.Documents = append(stored.Documents, Document(document))
		size += cachedMessageOverhead + 2*int64(len(document.Body)) // a decoded message is no larger than its JSON
	}
	history.RunID = record.RunID
	history.StartedAt = record.At
	cache.Put(membudget.Scope(entry.Scope), entry.Conversation, history, size)
	stored.Body, err = json.Marshal(start)
	return stored, err
}

// cachedMessageOverhead is the approximate size of the structs and digests of a cached message.
const cachedMessageOverhead = 384

// extendHistory returns the cache entry for messages, reusing what they share with known. It returns the zero History
// if a message is not abridged, and so needs further documents.
func extendHistory(known historycache.History, messages []model.Message) (historycache.History, error) {
	shared := content.CommonPrefix(known.Messages, messages)
	history := historycache.History{Messages: slices.Clip(messages), Documents: known.Documents[:shared:shared]}
	chain := storedHistory{LastMessage: history.Last()}
	var added []Document
	if err := chain.store(messages[shared:], &added); err != nil || len(added) != len(messages)-shared {
		return historycache.History{}, err
	}
	history.Documents = slices.Grow(history.Documents, len(added))
	for _, document := range added {
		history.Documents = append(history.Documents, historycache.Document(document))
	}
	return history, nil
}
