package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/psych-systems/psych-go/internal/api/agui"
	"github.com/psych-systems/psych-go/internal/api/aisdk"
	"github.com/psych-systems/psych-go/internal/api/chat"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/spec"
)

// threadState follows the messages of a thread.
type threadState struct {
	Conversation string `json:"conversation,omitempty"`
	Running      string `json:"running,omitempty"`
	// Interrupts is nil for the AI SDK, whose last message holds the open approvals.
	Interrupts []chat.Object `json:"interrupts,omitzero"`
}

func (a *API) readAISDKMessages(r request) (response, error) {
	return a.readThread(r, aisdk.History, func([]chat.Wait) []chat.Object { return nil })
}

func (a *API) readAGUIMessages(r request) (response, error) {
	return a.readThread(r, agui.History, agui.Interrupts)
}

// readThread responds with the messages of one of the caller's threads. A new thread has none.
func (a *API) readThread(r request, format chat.Format, interrupts func([]chat.Wait) []chat.Object) (response, error) {
	version, err := a.visibleSpec(r, r.PathValue("spec"))
	write := func(out *jsonStream) error {
		separator := ""
		out.text(`{"messages":[`)
		history, err := a.chatService(r, version).History(r.Context(), r.PathValue("thread"), format, func(message any) error {
			out.text(separator)
			separator = ","
			return out.value(message)
		})
		if err != nil {
			return err
		}
		state, err := json.Marshal(threadState{history.Conversation, history.Running, interrupts(history.Waits)})
		if err != nil {
			return err
		}
		if out.text("]"); len(state) > len("{}") {
			out.text(",")
		}
		out.write(visible.JSON(state[1:]))
		return nil
	}
	return response{stream: func(w http.ResponseWriter) { a.streamJSON(w, r, http.StatusOK, write) }}, err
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
