package runlog

import (
	"context"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/journal"
)

// Definitions returns one of the documents that a turn names in [journal.TurnStarted.Definitions]. It stays
// charged to the context's memory account. The error is [*journal.UnknownDocument] if the store lacks it.
func Definitions(ctx context.Context, store journal.Store, turn journal.TurnStarted, digest string) ([]byte, error) {
	for _, document := range turn.Documents {
		if document.Digest == digest {
			return document.Body, nil
		}
	}
	body, err := Document(ctx, store, digest)
	if err != nil {
		return nil, err
	}
	return body, memory.From(ctx).Charge(ctx, int64(len(body))*memory.Copies)
}
