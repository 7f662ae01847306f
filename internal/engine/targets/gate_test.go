package targets

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestGate_CloseWaitsAndRejectsNewEntries(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var g gate
		leave, err := g.enter()
		if err != nil {
			t.Fatal(err)
		}
		soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := g.close(soon); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("close with work in flight = %v, want a timeout", err)
		}
		var others sync.WaitGroup
		for range 8 {
			others.Go(func() {
				if _, err := g.enter(); !errors.Is(err, runstore.ErrClosed) {
					t.Errorf("enter after close = %v, want ErrClosed", err)
				}
			})
		}
		leave()
		if err := g.close(t.Context()); err != nil {
			t.Error(err)
		}
		others.Wait()
	})
}
