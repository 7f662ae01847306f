package modelcall

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// HistoryText returns [history.History.Text], with the large results and the attachments that l loads from the store. The
// text stays charged to the context's memory account, which must hold nothing else.
func (l *Loading) HistoryText(ctx context.Context, h history.History, scope messages.Scope) (text, skipped string, err error) {
	load := func(full model.FullText) (string, error) {
		whole, err := l.Load(ctx, full.Digest)
		return string(whole), err
	}
	// Loading an attachment resets the account, so each charge states the total.
	reserve := func(bytes int) error { return membudget.From(ctx).ChargeTo(ctx, int64(bytes)*membudget.Copies) }
	return withFileText(ctx, h, l, scope).Text(load, reserve)
}

// withFileText returns h, set up so that its plain text has the text of the user's attachments. files is as in [Caller].
func withFileText(ctx context.Context, h history.History, files *Loading, scope messages.Scope) history.History {
	h.WithFileText = func(message model.Message) (string, error) {
		request := model.Request{Tenant: scope.Tenant, Principal: scope.Principal, Messages: []model.Message{message}}
		if files != nil {
			if err := files.load(ctx, &request, new(content.Warnings)); err != nil {
				return "", err
			}
		}
		parts := slices.Clone(request.Messages[0].Parts)
		for i, part := range parts {
			if text, ok := content.Decode(part.MediaType, part.Data); ok {
				parts[i] = model.Part{Type: model.PartText, Text: fmt.Sprintf("File %q:\n%s", cmp.Or(part.Name, part.MediaType), text)}
			}
		}
		return content.Text(parts), nil
	}
	return h
}
