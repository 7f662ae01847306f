package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// server has the two routes of "runtime serve" that a chat uses.
type server struct {
	store *store
	agent *agent
}

// event is the data of a server-sent event.
type event struct {
	Type  string `json:"type"`
	RunID string `json:"run_id,omitempty"`
	Text  string `json:"text"`
}

// ServeHTTP implements [http.Handler].
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Input string `json:"input"`
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	key := r.Header.Get("Idempotency-Key")
	id := cmp.Or(r.PathValue("chat"), key) // the key of a chat's first message is its ID
	ctx := context.WithoutCancel(r.Context())
	chat, err := s.store.receive(ctx, id, key, body.Input)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(e event) {
		data, _ := json.Marshal(e) // strings always encode
		fmt.Fprintf(w, "data: %s\n\n", data)
		_ = http.NewResponseController(w).Flush() // the chat continues without its client
	}
	answer, err := s.agent.answer(ctx, chat, func(text string) { send(event{Type: "text_delta", Text: text}) })
	if err != nil {
		answer = err.Error() // the client reports it as a wrong answer
	}
	send(event{Type: "run_finished", RunID: id, Text: answer})
}
