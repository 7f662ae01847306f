package catalog_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// replacedSource refuses every change stream. Its session is replaced while the first refusal is in flight.
type replacedSource struct {
	source
	attempts atomic.Int32
}

func (s *replacedSource) Label() string {
	if s.attempts.Load() == 0 {
		return "first"
	}
	return "second"
}

func (s *replacedSource) Watch(_ context.Context, _, changed func()) (bool, error) {
	if s.attempts.Add(1) == 1 {
		changed()
		time.Sleep(time.Second)
	}
	return false, nil
}

func TestCatalog_RetriesStreamIfItsRefusalFollowsTheReplacement(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		s := &replacedSource{}
		system := supervise.NewSystem(zap.NewNop())
		defer supervise.Shutdown(system)
		parent := system.Root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if _, started := ctx.Message().(*actor.Started); started {
				ctx.Spawn(catalog.Props(catalog.Deps{Source: s, Logger: zap.NewNop()}))
			}
		}))
		time.Sleep(time.Hour)
		if got := s.attempts.Load(); got != 2 {
			t.Errorf("two sessions made %d requests for a stream", got)
		}
		if err := system.Root.StopFuture(parent).Wait(); err != nil {
			t.Error(err)
		}
	})
}
