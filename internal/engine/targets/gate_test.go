package targets

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runstore"
)

// What is inside has ended when the gate is closed, and nothing enters after that, however
// many come in that moment.
func TestGate_CloseWaitsAndRejectsNewEntries(t *testing.T) {
	var g gate
	leave, err := g.enter()
	if err != nil {
		t.Fatal(err)
	}
	soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := g.close(soon); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with one inside it is closed: %v", err)
	}
	var others sync.WaitGroup
	for range 8 {
		others.Go(func() {
			if _, err := g.enter(); !errors.Is(err, runstore.ErrClosed) {
				t.Errorf("a closed gate says %v", err)
			}
		})
	}
	leave()
	if err := g.close(t.Context()); err != nil {
		t.Error(err)
	}
	others.Wait()
}
