package modelcall

import (
	"context"
	"errors"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func isOfficePart(part model.Part) bool { return content.IsOffice(part.MediaType) }

func hasOfficePart(message model.Message) bool {
	return slices.ContainsFunc(message.Parts, isOfficePart)
}

// readOfficeFiles replaces each Word, Excel and PowerPoint file in a request with a text file that holds its extracted
// text. That file is then truncated, and counted against the memory budget, like any other. If the binary was built
// without the reader for such files (content.ReadOffice is nil), the request is unchanged. readable is the result of
// [readableFiles].
func (l *Loading) readOfficeFiles(ctx context.Context, request *model.Request, readable map[position]string, warnings *content.Warnings) error {
	if content.ReadOffice == nil || !slices.ContainsFunc(request.Messages, hasOfficePart) {
		return nil
	}
	membudget.From(ctx).Reset()
	request.Messages = slices.Clone(request.Messages) // the Run's history shares them
	owner := membudget.Scope{Tenant: request.Tenant, Principal: request.Principal}
	for i := range request.Messages {
		message := &request.Messages[i]
		if message.Role == model.RoleAssistant || !hasOfficePart(*message) {
			continue
		}
		message.Parts = slices.Clone(message.Parts)
		saved := history.SavedParts(*message)
		for j := range message.Parts {
			part := &message.Parts[j]
			if !isOfficePart(*part) {
				continue
			}
			original, err := l.readOfficeFile(ctx, owner, part, warnings)
			if err != nil {
				return err
			}
			switch {
			case original == nil:
			case readable[position{i, j}] != "" && len(part.Data) > excerpt.MaxWhole:
				part.StoredBytes = min(part.StoredBytes, history.PreviewBytes)
			case part.StoredBytes <= excerpt.MaxWhole:
			case message.Role == model.RoleTool:
				warnings.Add(*original, "an excerpt", "it is too long for a tool result")
				part.StoredBytes = excerpt.MaxWhole
			case saved[j] != "": // the agent lacks read_file, but can pass the file on
				part.StoredBytes = excerpt.MaxWhole
			}
		}
	}
	return nil
}

// readOfficeFile replaces part, an Office file, with a text file that holds its extracted text, and sets StoredBytes to
// how much of that to send. It returns the original part, or nil if it extracted no text. A file that cannot be parsed
// becomes a placeholder with a warning.
func (l *Loading) readOfficeFile(ctx context.Context, owner membudget.Scope, part *model.Part, warnings *content.Warnings) (*model.Part, error) {
	data, err := l.dataOf(ctx, *part)
	if _, missing := errors.AsType[*journal.UnknownDocument](err); missing {
		return nil, nil // the model client reports that the data is no longer stored
	}
	if err != nil {
		return nil, err
	}
	if _, isText := content.Decode(part.MediaType, data); isText { // such as a CSV file that is named .xlsx
		return nil, nil
	}
	// The history may have lowered StoredBytes, but a warning must give the file's real size.
	original := *part
	original.Data = data
	original.StoredBytes = 0

	office, err := content.OfficeText(ctx, owner, data)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		*part = original
		warnings.Replace(part, err.Error())
		return nil, nil // an unreadable file does not fail the request
	}
	if office.Warning != "" {
		warnings.Add(original, "incomplete text", office.Warning)
	}
	size := len(office.Text)
	if part.StoredBytes > 0 && part.StoredBytes < len(data) { // the history has shortened the file
		size = min(size, part.StoredBytes)
	}
	*part = model.Part{
		Type:        model.PartFile,
		Name:        part.Name,
		MediaType:   "text/plain",
		Text:        part.Text,
		Data:        office.Text,
		StoredBytes: size,
	}
	return &original, nil
}

// warnOfIncompleteReads adds a warning for each Office file of which read_file gave the model incomplete text. The record
// of a tool call has no warnings, so they are taken from the note at the end of its result.
func warnOfIncompleteReads(messages []model.Message, warnings *content.Warnings) {
	var requested []model.ToolCall
	for i := range messages {
		message := &messages[i]
		if message.Role == model.RoleAssistant {
			requested = message.ToolCalls
		}
		if message.Role != model.RoleTool {
			continue
		}
		for _, call := range requested {
			if call.Name != toolkind.ReadFile || call.ID != message.CallID {
				continue
			}
			if why := content.IncompleteWarning(message.Text); why != "" {
				warnings.AddIncomplete(gjson.Get(call.Arguments, "path").String(), why)
			}
		}
	}
}

// dataOf returns the data of a part, and loads it if necessary.
func (l *Loading) dataOf(ctx context.Context, part model.Part) ([]byte, error) {
	if part.Data != nil {
		return part.Data, nil
	}
	if err := membudget.Charge(ctx, int64(part.StoredBytes)); err != nil {
		return nil, err
	}
	return l.Load(ctx, part.Digest)
}
