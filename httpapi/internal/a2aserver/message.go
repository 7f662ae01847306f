package a2aserver

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// maxIDBytes limits the IDs and names that a client chooses.
	maxIDBytes    = 255
	maxParts      = 100
	maxReferences = 16
)

// messageKey returns the idempotency key of a message.
func messageKey(specName, messageID string) string {
	return trust.A2AKeyPrefix + specName + ":" + messageID
}

func checkID(field, id string) error {
	if len(id) > maxIDBytes || strings.ContainsFunc(id, unicode.IsControl) {
		return errorf(a2a.ErrInvalidParams, "%s must have at most %d bytes and no control characters", field, maxIDBytes)
	}
	return nil
}

// receive delivers a message and returns the state of the task that it started or continued. It gives the request a
// configuration if it has none, and removes the message, because the request may then wait for a long time.
func (h *Handler) receive(ctx context.Context, request *a2a.SendMessageRequest) (run *agentrun.Snapshot, err error) {
	defer func() { // the Run needs the memory that the request used
		if run == nil {
			membudget.From(ctx).Reset()
		} else {
			membudget.From(ctx).RefundTo(run.Size() * membudget.Copies)
		}
	}()
	if request.Config == nil {
		request.Config = &a2a.SendMessageConfig{}
	}
	if err := h.validate(request); err != nil {
		return nil, err
	}
	message := request.Message
	request.Message = nil
	request.Metadata = nil
	if message.TaskID != "" {
		return h.continueTask(ctx, message)
	}
	next, err := h.resolveContext(ctx, message.ContextID)
	if err != nil {
		return nil, err
	}
	return h.send(ctx, message, next)
}

func (h *Handler) validate(request *a2a.SendMessageRequest) error {
	message := request.Message
	config := request.Config
	switch {
	case message == nil:
		return errorf(a2a.ErrInvalidParams, "message is missing")
	case message.ID == "":
		return errorf(a2a.ErrInvalidParams, "message.messageId is missing")
	case message.Role != a2a.MessageRoleUser:
		return errorf(a2a.ErrInvalidParams, `message.role must be %s, or "user" in A2A 0.3`, a2a.MessageRoleUser)
	case len(message.Parts) == 0 || len(message.Parts) > maxParts || slices.Contains(message.Parts, nil):
		return errorf(a2a.ErrInvalidParams, "message.parts must have 1 to %d parts", maxParts)
	case len(message.ReferenceTasks) > maxReferences:
		return errorf(a2a.ErrInvalidParams, "message.referenceTaskIds must have at most %d IDs", maxReferences)
	case config.PushConfig != nil:
		return errNoPush
	case len(config.AcceptedOutputModes) > 0 && !accepts(config.AcceptedOutputModes, outputType(h.Version)):
		return errorf(a2a.ErrUnsupportedContentType, "the agent responds with %s, which acceptedOutputModes excludes", outputType(h.Version))
	default:
		return cmp.Or(h.checkTenant(request.Tenant), checkID("message.messageId", message.ID), checkHistoryLength(config.HistoryLength))
	}
}

// accepts reports whether modes includes a media type. Many clients write "text" for text/plain.
func accepts(modes []string, mediaType string) bool {
	group, _, _ := strings.Cut(mediaType, "/")
	return slices.ContainsFunc(modes, func(mode string) bool {
		mode, _, _ = strings.Cut(strings.ToLower(mode), ";")
		return slices.Contains([]string{mediaType, group, group + "/*", "*/*"}, strings.TrimSpace(mode))
	})
}

// resolveContext returns an empty message that is addressed to a context. An ID that is not one of the caller's
// conversations with the Spec names a thread, which is private to the caller too.
func (h *Handler) resolveContext(ctx context.Context, id string) (next conversation.Message, err error) {
	if err := checkID("contextId", id); err != nil {
		return next, err
	}
	next.Newest, err = h.FindConversation(ctx, id)
	if next.Newest != nil {
		next.Conversation = id
	} else if id != "" {
		next.Thread = id
		next.Metadata = map[string]string{contextLabel: id}
	}
	return next, err
}

// conversationOf returns the ID of the conversation that a message is addressed to, or "" for a new one.
func (h *Handler) conversationOf(next conversation.Message) string {
	if next.Thread != "" {
		return conversation.ThreadID(h.Caller.Scope, h.Version.Name(), next.Thread)
	}
	return next.Conversation
}

// continueTask handles a message with a task ID. It is a decision if the task waits for one, and otherwise steers
// the task.
func (h *Handler) continueTask(ctx context.Context, message *a2a.Message) (*agentrun.Snapshot, error) {
	run, err := h.load(ctx, "", message.TaskID)
	if err != nil {
		return nil, err
	}
	if message.ContextID != "" && message.ContextID != infoOf(run).ContextID {
		return nil, errorf(a2a.ErrInvalidParams, "task %s belongs to another context", run.RunID)
	}
	key := messageKey(h.Version.Name(), message.ID)
	if slices.ContainsFunc(run.Messages, func(earlier agentrun.Message) bool { return earlier.Key == key }) {
		return run, nil
	}
	isDecision, _ := summarize(message)
	switch seen, err := h.seenBy(ctx, message); {
	case err != nil:
		return nil, err
	case seen != 0:
		return h.decideAgain(ctx, message, seen)
	case run.Finished != nil:
		return nil, errorf(a2a.ErrUnsupportedOperation, "task %s has finished; to continue its context, send contextId without taskId", run.RunID)
	case len(decidable(run)) > 0:
		return h.decide(ctx, message, run)
	case isDecision && run.DecidedBy != "" && run.DecidedBy != h.Caller.Name(): // the model must not read it as consent to something else
		return nil, errorf(a2a.ErrUnsupportedOperation, "task %s no longer waits for a decision, because %s has made it", run.RunID, run.DecidedBy)
	case run.Started.Scope != h.Caller.Scope:
		return nil, errorf(a2a.ErrUnauthorized, "task %s is not waiting for a decision, and only its owner may send it other messages", run.RunID)
	case run.Queued: // the message would steer the task in progress instead
		return nil, errorf(a2a.ErrUnsupportedOperation, "task %s has not started; to queue another task, send contextId without taskId", run.RunID)
	}
	next := conversation.Message{Conversation: run.ConversationID(), Mode: conversation.Steer}
	if id, ok := run.Started.Metadata[contextLabel]; ok { // the message starts a Run if it comes too late for this one
		next.Metadata = map[string]string{contextLabel: id}
	}
	return h.send(ctx, message, next)
}

// send fills in next with the content of message, and delivers it.
func (h *Handler) send(ctx context.Context, message *a2a.Message, next conversation.Message) (*agentrun.Snapshot, error) {
	next.Refusal = h.Accepting()
	for _, id := range message.ReferenceTasks {
		info, err := h.find(ctx, "", id)
		if err != nil {
			return nil, err
		}
		if info.Conversation != h.conversationOf(next) {
			return nil, errorf(a2a.ErrInvalidParams, "the agent cannot read task %s, because it belongs to another context", id)
		}
	}
	if err := readParts(message.Parts, &next); err != nil {
		return nil, err
	}
	next.Key = messageKey(h.Version.Name(), message.ID)
	next.KeyIgnoresOptions = true
	delivered, err := h.Send(ctx, next)
	switch {
	case err != nil:
		return nil, err
	case delivered.Repeated:
		return h.Load(ctx, delivered.RunID, agentrun.Latest)
	}
	run, err := h.Load(ctx, delivered.RunID, delivered.Seq)
	if err == nil && run.Started.Queued && !delivered.Steered {
		run.Standing.WaitsFor = journal.DependencyConversation // the next record holds this
	}
	return run, err
}

// readParts makes the text and data parts the input of next, and the files its attachments.
func readParts(parts a2a.ContentParts, next *conversation.Message) error {
	var texts []string
	total := 0
	for i, part := range parts {
		switch value := part.Content.(type) {
		case a2a.Text:
			texts = append(texts, string(value))
		case a2a.Data:
			encoded, _ := json.Marshal(value.Value) // it was decoded from JSON
			texts = append(texts, string(encoded))
		case a2a.Raw:
			total += len(value)
			if total > content.MaxUploadBytes {
				return errorf(a2a.ErrInvalidParams, "the files are too large: more than %d bytes", content.MaxUploadBytes)
			}
			file, err := content.Upload(part.Filename, part.MediaType, value)
			if err := cmp.Or(err, checkID("filename", part.Filename), checkID("mediaType", part.MediaType)); err != nil {
				return errorf(a2a.ErrInvalidParams, "message.parts[%d]: %v", i, err)
			}
			next.Attachments = append(next.Attachments, file)
		default:
			return errorf(a2a.ErrUnsupportedContentType, "message.parts[%d]: the agent does not fetch URLs; send the file's bytes in raw", i)
		}
	}
	next.Input = strings.Join(texts, "\n\n")
	switch {
	case strings.TrimSpace(next.Input) != "":
	case len(next.Attachments) > 0:
		next.Input = agentrun.FilesOnly
	default:
		return errorf(a2a.ErrInvalidParams, "the message needs a text, data or file part that is not empty")
	}
	return nil
}
