package runlog

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Parts returns a record's own content parts. It excludes the parts of any conversation history in the record.
func Parts(record journal.Record) []model.Part {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		return entry.Attachments
	case journal.MessageReceived:
		return entry.Attachments
	case journal.ModelCallFinished:
		return entry.Parts
	case journal.ToolCallFinished:
		return entry.Parts
	default:
		return nil
	}
}

// Data returns a part's binary data, reading it from the store if the record was abridged. Data that is read
// stays charged to the context's memory account.
func Data(ctx context.Context, store journal.Store, part model.Part) ([]byte, error) {
	if part.StoredBytes == 0 {
		return part.Data, nil
	}
	return chargedDocument(ctx, store, part.Digest, part.StoredBytes)
}

// Text returns a message's full text, reading it from the store if the message holds only an excerpt. Text
// that is read stays charged to the context's memory account.
func Text(ctx context.Context, store journal.Store, message model.Message) (string, error) {
	if message.Full == nil {
		return message.Text, nil
	}
	text, err := chargedDocument(ctx, store, message.Full.Digest, message.Full.Bytes)
	if _, missing := errors.AsType[*journal.UnknownDocument](err); missing { // as when a history is read whole
		return message.Text, nil
	}
	return string(text), err
}

func chargedDocument(ctx context.Context, store journal.Store, digest string, size int) ([]byte, error) {
	if err := membudget.Charge(ctx, int64(size)*membudget.Copies); err != nil {
		return nil, err
	}
	return Document(ctx, store, digest)
}
