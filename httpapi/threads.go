package httpapi

import (
	"encoding/json"
	"maps"
	"net/http"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/spec"
)

// maxThread limits a thread's ID, in bytes, as in the chat protocols.
const maxThread = 256

// threadRoute returns an operation that responds with the messages of one of the caller's chat threads, in the given
// protocol's format. An unknown thread has no messages, and is not an error.
func threadRoute(format chat.Format) operation {
	return onSpec(func(a *API, r request, version spec.Version) (response, error) {
		return a.respondHistory(r, func(emit func(any) error) (chat.History, error) {
			return a.chatService(r, version).History(r.Context(), r.PathValue("thread"), format, emit)
		}), nil
	})
}

// readMessages responds with the messages of a conversation that the caller may see.
func (a *API) readMessages(r request) (response, error) {
	found, err := a.findConversation(r, r.PathValue("conversation"))
	if err != nil {
		return response{}, err
	}
	return a.respondHistory(r, func(emit func(any) error) (chat.History, error) {
		return a.chatService(r, spec.Version{}).HistoryOf(r.Context(), found.ID, chat.Plain, emit)
	}), nil
}

// historyLoader calls emit with each message of a conversation.
type historyLoader func(emit func(any) error) (chat.History, error)

func (a *API) respondHistory(r request, load historyLoader) response {
	write := func(out *jsonStream) error { return writeHistory(out, load) }
	return response{stream: func(w http.ResponseWriter) { a.streamJSON(w, r, http.StatusOK, write) }}
}

func writeHistory(out *jsonStream, load historyLoader) error {
	separator := ""
	out.text(`{"messages":[`)
	history, err := load(func(message any) error {
		out.text(separator)
		separator = ","
		return out.value(message)
	})
	if err != nil {
		return err
	}
	state, err := json.Marshal(history)
	if err != nil {
		return err
	}
	out.text("]")
	if len(state) > len("{}") {
		out.text(",")
	}
	out.write(visible.JSON(state[1:]))
	return nil
}

// startInThread queues a message in one of the caller's threads, which it creates if necessary.
func (a *API) startInThread(r request, target target, thread string, input userInput) (response, error) {
	label := labels{runindex.ThreadLabel: thread}
	if thread == "" || len(thread) > maxThread || runmeta.Check(label) != nil {
		return response{}, invalid("thread must be 1 to %d bytes of UTF-8 without NUL characters; omit it to start a conversation without one", maxThread)
	}
	if _, reserved := input.Metadata[runindex.ThreadLabel]; reserved {
		return response{}, invalid("the metadata key %s is reserved", runindex.ThreadLabel)
	}
	id, err := a.chatService(r, target.version).ConversationOf(r.Context(), thread)
	if err != nil {
		return response{}, err
	}
	if id == thread {
		return a.deliver(r, target, input, conversation.Message{Conversation: id})
	}
	maps.Copy(label, input.Metadata)
	input.Metadata = label
	return a.deliver(r, target, input, conversation.Message{Thread: thread})
}

// cancelThread cancels the unfinished Run of one of the caller's threads, if it has one.
func (a *API) cancelThread(r request, version spec.Version) (response, error) {
	if err := r.readOptional(&struct{}{}); err != nil {
		return response{}, err
	}
	service := a.chatService(r, version)
	run, err := service.Unfinished(r.Context(), r.PathValue("thread"))
	if run != "" {
		err = service.Stop(r.Context(), run)
	}
	return response{body: struct {
		RunID string `json:"run_id,omitempty"`
	}{run}}, err
}
