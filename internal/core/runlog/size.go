package runlog

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// overhead is the approximate size in bytes of the structs of one record, message, call or part.
const overhead = 256

// Size estimates the memory that a record uses. It omits data that Runs share, such as tool definitions.
func Size(record journal.Record) int64 {
	size := overhead
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		size += len(entry.Input) + len(entry.Definition) + len(entry.OutputOrder) + len(entry.Compaction.Summary) + partsSize(entry.Attachments) + MessagesSize(entry.History)
		size += len(entry.Context) + clientContextSize(journal.ClientContext{Instructions: entry.Instructions, Tools: entry.ClientTools}) + filesSize(entry.Files)
		size += writesSize(entry.BranchWrites) + unknownSize(entry.Unknown...) + metadataSize(entry.Metadata)
	case journal.HistoryJoined:
		size += len(entry.Compaction.Summary) + MessagesSize(entry.History) + filesSize(entry.Files) + writesSize(entry.BranchWrites)
		size += unknownSize(entry.Unknown...) + len(entry.Note)
	case journal.TurnStarted:
		if entry.Memory != nil {
			size += len(entry.Memory.Text)
		}
		for _, note := range entry.Notes {
			size += len(note)
		}
	case journal.MessageReceived:
		size += len(entry.Input) + len(entry.Context) + partsSize(entry.Attachments)
	case journal.ModelCallFinished:
		size += len(entry.Text) + len(entry.Reasoning) + partsSize(entry.Parts)
		for _, call := range entry.ToolCalls {
			size += overhead + len(call.CallID) + len(call.Name) + len(call.Arguments)
		}
	case journal.ToolCallStarted:
		size += len(entry.Arguments) + filesSize(entry.SentFiles)
	case journal.ToolCallFinished:
		size += len(entry.Result) + len(entry.Structured) + len(entry.Raw) + len(entry.RawError) + len(entry.Arguments) + partsSize(entry.Parts)
		size += filesSize(entry.Files) + filesSize(entry.SentFiles)
	case journal.Suspended:
		size += len(entry.Arguments) + len(entry.Description) + len(entry.InputSchema) + metadataSize(entry.Metadata) + filesSize(entry.SentFiles)
		if entry.Unknown != nil {
			size += unknownSize(*entry.Unknown)
		}
		if entry.Input != nil {
			size += len(entry.Input.Requests)
			if entry.Input.State != nil {
				size += len(*entry.Input.State)
			}
		}
	case journal.Resumed:
		size += len(entry.Answer) + len(entry.Why) + len(entry.Arguments) + filesSize(entry.SentFiles)
		if entry.Context != nil {
			size += clientContextSize(*entry.Context)
		}
	case journal.RunContinued:
		size += len(entry.Unknown)
	case journal.ContextCompacted:
		size += len(entry.Summary)
	case journal.ChildFinished:
		size += writesSize(entry.Calls) + unknownSize(entry.Unknown...)
		for _, write := range entry.Writes {
			size += len(write)
		}
	case journal.OutputRejected:
		size += len(entry.Feedback)
	}
	return int64(size)
}

// SizeWithResult is like [Size], but includes the final result of a Run, which an executing Run never holds.
func SizeWithResult(record journal.Record) int64 {
	size := Size(record)
	if end, ok := record.Entry.(journal.RunFinished); ok {
		size += int64(len(end.Text) + len(end.IncompleteText) + len(end.Output))
		if end.Error != nil {
			size += int64(len(end.Error.Message))
		}
	}
	return size
}

// MessagesSize estimates the memory that messages use.
func MessagesSize(messages []model.Message) (size int) {
	for _, message := range messages {
		size += overhead + len(message.Text) + partsSize(message.Parts) + writesSize(message.Writes)
		for _, call := range message.ToolCalls {
			size += len(call.ID) + len(call.Name) + len(call.Arguments)
		}
	}
	return size
}

func clientContextSize(context journal.ClientContext) int {
	size := len(context.Instructions)
	for _, tool := range context.Tools {
		size += overhead + len(tool.Description) + len(tool.InputSchema)
	}
	return size
}

func metadataSize(metadata map[string]string) (size int) {
	for key, value := range metadata {
		size += len(key) + len(value)
	}
	return size
}

func partsSize(parts []model.Part) (size int) {
	for _, part := range parts {
		size += overhead + len(part.Text) + len(part.Data) + len(part.State)
	}
	return size
}

func writesSize(writes []model.Write) (size int) {
	for _, write := range writes {
		size += overhead + len(write.Arguments)
	}
	return size
}

func filesSize(files []journal.File) (size int) {
	for _, file := range files {
		size += overhead*(1+len(file.Labels)) + len(file.Path) + len(file.Data)
	}
	return size
}

// Lacks reports whether an abridged record omits content that the given detail level requires.
func Lacks(record journal.Record, detail journal.Detail) bool {
	if detail != journal.DetailWhole && detail != journal.DetailJSON {
		return false
	}
	lacksData := func(parts []model.Part) bool {
		return detail == journal.DetailWhole && slices.ContainsFunc(parts, func(part model.Part) bool { return part.StoredBytes > 0 })
	}
	lacksHistory := func(history []model.Message) bool {
		return detail == journal.DetailWhole &&
			slices.ContainsFunc(history, func(message model.Message) bool { return message.Full != nil || lacksData(message.Parts) })
	}
	lacksContent := func(files []journal.File) bool {
		return detail == journal.DetailWhole && slices.ContainsFunc(files, func(file journal.File) bool { return len(file.Data) < file.Size })
	}
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		return lacksData(entry.Attachments) || lacksHistory(entry.History) || lacksContent(entry.Files)
	case journal.HistoryJoined:
		return lacksHistory(entry.History) || lacksContent(entry.Files)
	case journal.MessageReceived:
		return lacksData(entry.Attachments)
	case journal.ModelCallFinished:
		return lacksData(entry.Parts)
	case journal.ToolCallFinished:
		return entry.Abridged || lacksData(entry.Parts) || lacksContent(entry.Files)
	default:
		return false
	}
}

// Abridge returns the records in the form that a Run keeps in memory: abridged if [Abridges] is true for
// store, and otherwise unchanged.
func Abridge(store journal.Store, records []journal.Record) []journal.Record {
	if !Abridges(store) {
		return records
	}
	abridged := make([]journal.Record, len(records))
	for i, record := range records {
		abridged[i] = record.Abridge()
	}
	return abridged
}

func unknownSize(list ...journal.UnknownWrite) (size int) {
	for _, entry := range list {
		size += overhead + len(entry.Arguments) + len(entry.Calls)
	}
	return size
}
