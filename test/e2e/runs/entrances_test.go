package runs_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// entrance is one way to operate on Ann's Runs: the handle User, the methods of Runtime and Runs, or HTTP.
type entrance struct {
	admit func(input, key string) (string, error)
	// send adds a message to a conversation.
	send                  func(conversation string, m entranceMessage) (string, error)
	retry                 func(id string) (string, error)
	approve, deny, answer func(id string) error
	cancel, endSeries     func(id string) error
	rate                  func(id string, score int) error
	deleteFirst           func(id string) error
	// wait blocks until a Run has finished or is suspended, and returns its state.
	wait func(id string) (string, error)
}

type entranceMessage struct {
	Input    string `json:"input"`
	Mode     string `json:"mode,omitempty"`
	Replaces string `json:"replaces,omitempty"`
	key      string
}

func (m entranceMessage) options() []psych.StartOption {
	options := []psych.StartOption{psych.Key(m.key), psych.Replacing(m.Replaces)}
	switch m.Mode {
	case "steer":
		return append(options, psych.Steer())
	case "interrupt":
		return append(options, psych.Interrupt())
	default:
		return options
	}
}

// stateOf drops the error of a Run that has finished unsuccessfully, which its state shows.
func stateOf(result psych.Result, err error) (string, error) {
	if result.State == "" {
		return "", err
	}
	return string(result.State), nil
}

func userEntrance(d *handleDesk) entrance {
	ctx := d.t.Context()
	ann := d.runtime.As(harness.Acme)
	return entrance{
		admit: func(input, key string) (string, error) { return ann.Admit(ctx, d.version, input, psych.Key(key)) },
		send: func(conversation string, m entranceMessage) (string, error) {
			return ann.Send(ctx, conversation, d.version, m.Input, m.options()...)
		},
		retry:       func(id string) (string, error) { return ann.Retry(ctx, id, d.version) },
		approve:     func(id string) error { return d.runtime.AsApprover(bobScope).Approve(ctx, id, "") },
		deny:        func(id string) error { return ann.Deny(ctx, id, "", "no") },
		answer:      func(id string) error { return ann.Answer(ctx, id, "", json.RawMessage(handleAnswer)) },
		cancel:      func(id string) error { return ann.Cancel(ctx, id) },
		endSeries:   func(id string) error { return ann.EndSeries(ctx, id) },
		rate:        func(id string, score int) error { return ann.SetFeedback(ctx, id, score, "") },
		deleteFirst: func(id string) error { return ann.DeleteConversation(ctx, id) },
		wait:        func(id string) (string, error) { return stateOf(ann.Wait(ctx, id)) },
	}
}

func runtimeEntrance(d *handleDesk) entrance {
	ctx := d.t.Context()
	runs := d.runtime.Runs()
	return entrance{
		admit: func(input, key string) (string, error) {
			return d.runtime.Admit(ctx, harness.Acme, d.version, input, psych.Key(key))
		},
		send: func(conversation string, m entranceMessage) (string, error) {
			return d.runtime.Send(ctx, harness.Acme, conversation, d.version, m.Input, m.options()...)
		},
		retry:     func(id string) (string, error) { return d.runtime.AdmitRetry(ctx, id, d.version) },
		approve:   func(id string) error { return runs.Approve(ctx, id, "", "bob") },
		deny:      func(id string) error { return runs.Deny(ctx, id, "", "ann", "no") },
		answer:    func(id string) error { return runs.Answer(ctx, id, "", "ann", json.RawMessage(handleAnswer)) },
		cancel:    func(id string) error { return runs.Cancel(ctx, id, "ann") },
		endSeries: func(id string) error { return runs.EndSeries(ctx, id) },
		rate: func(id string, score int) error {
			_, err := runs.SetFeedback(ctx, id, harness.Acme, score, "")
			return err
		},
		deleteFirst: func(id string) error { return runs.Delete(ctx, id, "ann") },
		wait:        func(id string) (string, error) { return stateOf(d.runtime.Wait(ctx, id)) },
	}
}

// entranceClient calls the HTTP API of a desk.
type entranceClient struct {
	t   testing.TB
	api http.Handler
}

// entranceRun has the fields of a Run or an error that the test reads.
type entranceRun struct {
	ID     string         `json:"run_id"`
	Status journal.Status `json:"status"`
	Error  struct {
		Kind    failure.Kind `json:"kind"`
		Message string       `json:"message"`
	} `json:"error"`
}

func (c entranceClient) do(token, method, path, key string, body any) (run entranceRun, _ error) {
	encoded, err := json.Marshal(body)
	check(c.t, err)
	request := httptest.NewRequestWithContext(c.t.Context(), method, "/v1"+path, bytes.NewReader(encoded))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response := httptest.NewRecorder()
	c.api.ServeHTTP(response, request)
	check(c.t, json.Unmarshal(response.Body.Bytes(), &run))
	if response.Code >= http.StatusBadRequest {
		return entranceRun{}, failure.New(run.Error.Kind, run.Error.Message, nil)
	}
	return run, nil
}

func httpEntrance(d *handleDesk) entrance {
	type object = map[string]any
	c := entranceClient{t: d.t, api: httpapi.New(httpapi.Options{
		Runtime: d.runtime,
		Access:  access.Known{"ann": {Scope: harness.Acme}, "bob": {Scope: bobScope, Roles: []access.Role{access.Approver}}},
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"agent": d.version} },
	})}
	start := func(path, key string, body any) (string, error) {
		run, err := c.do("ann", http.MethodPost, path, key, body)
		return run.ID, err
	}
	onRun := func(token, method, suffix string, body object) func(id string) error {
		return func(id string) error {
			_, err := c.do(token, method, "/runs/"+id+suffix, "", body)
			return err
		}
	}
	return entrance{
		admit: func(input, key string) (string, error) {
			return start("/runs", key, object{"spec": "agent", "input": input})
		},
		send: func(conversation string, m entranceMessage) (string, error) {
			return start("/conversations/"+conversation+"/messages", m.key, m)
		},
		retry:     func(id string) (string, error) { return start("/runs/"+id+"/retry", "", object{}) },
		approve:   onRun("bob", http.MethodPost, "/approve", object{}),
		deny:      onRun("ann", http.MethodPost, "/deny", object{"why": "no"}),
		answer:    onRun("ann", http.MethodPost, "/answer", object{"answer": json.RawMessage(handleAnswer)}),
		cancel:    onRun("ann", http.MethodPost, "/cancel", object{}),
		endSeries: onRun("ann", http.MethodDelete, "/series", nil),
		rate: func(id string, score int) error {
			return onRun("ann", http.MethodPost, "/feedback", object{"score": score})(id)
		},
		deleteFirst: onRun("ann", http.MethodDelete, "", nil),
		wait: func(id string) (string, error) {
			for range 60 {
				run, err := c.do("ann", http.MethodGet, "/runs/"+id, "", nil)
				if err != nil || run.Status.Rests() {
					return string(run.Status), err
				}
				time.Sleep(time.Second)
			}
			return "", fmt.Errorf("run %s does not finish", id)
		},
	}
}
