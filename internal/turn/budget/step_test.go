package budget

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

type silentPort struct{}

func (silentPort) Generate(ctx context.Context, _ model.Request, _ func(string)) (model.Response, error) {
	<-ctx.Done()
	return model.Response{}, ctx.Err()
}

func TestStep_ChargesRequestInterruptedBeforeText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step, request := &Step{port: silentPort{}}, model.Request{Model: "m", System: "some instructions", OnReset: func() {}}
		go func() { _, _ = step.send(t.Context(), &flight{request: request}, nil) }()
		time.Sleep(time.Second) // synctest.Wait would hide a data race
		entries := step.Interrupt(nil)
		if len(entries) != 1 || entries[0].(journal.ModelCallDiscarded).Usage.Tokens() == 0 {
			t.Errorf("Interrupt returned %+v, want the estimated input of one request", entries)
		}
	})
}
