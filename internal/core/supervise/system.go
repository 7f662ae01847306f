package supervise

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

// deadLetterInterval is the lifetime of the goroutine that Proto.Actor starts for a message to a stopped actor.
const deadLetterInterval = time.Millisecond

// NewSystem returns an actor system that logs to logger, omitting the message contents that Proto.Actor would
// print. No goroutine remains after its actors have stopped and [Shutdown] is called.
func NewSystem(logger *zap.Logger) *actor.ActorSystem {
	config := actor.Configure(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(redactingHandler{logger}) }),
		actor.WithDeadLetterThrottleCount(0),
		actor.WithDeadLetterThrottleInterval(deadLetterInterval),
	)
	system := actor.NewActorSystemWithConfig(config)
	shrinkRegistry(system.ProcessRegistry.LocalPIDs)
	system.Extensions.Register(async.NewLanes())
	system.Extensions.Register(newConfirmations())
	system.EventStream.Subscribe(func(event any) { failIfChildStopped(system, event) })
	panics.Register(system.Extensions, logger)
	return system
}

// registryShards is the number of shards in the process registry. Proto.Actor's default is 1024 shards, each
// with 32 locked maps, which takes 3 MB before the first actor starts. 32 shards provide 1024 locks, which is
// enough for any number of cores.
const registryShards = 32

// shrinkRegistry reduces a new system's registry to registryShards. It moves the entries by name, because
// searching for them would take each of the 32,768 locks.
func shrinkRegistry(names *actor.SliceMap) {
	registered := *names
	names.LocalPIDs = slices.Clone(registered.LocalPIDs[:registryShards])
	for _, id := range []string{"deadletter", "eventstream"} {
		process, _ := registered.GetBucket(id).Get(id)
		names.GetBucket(id).Set(id, process)
	}
}

// Shutdown shuts down a system whose actors have stopped.
func Shutdown(system *actor.ActorSystem) {
	async.LanesOf(system).Close()
	system.Shutdown()
	time.Sleep(2 * deadLetterInterval)
}

// redactingHandler logs both warnings and errors from Proto.Actor at warning level, because the affected
// component reports the error itself. It drops all attributes except a peer's address, because attributes may
// contain message contents.
type redactingHandler struct{ logger *zap.Logger }

func (redactingHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (w redactingHandler) Handle(_ context.Context, record slog.Record) error {
	var fields []zap.Field
	record.Attrs(func(attribute slog.Attr) bool {
		if attribute.Key == "address" && attribute.Value.Kind() == slog.KindString {
			fields = append(fields, zap.String("address", attribute.Value.String()))
		}
		return true
	})
	w.logger.Warn("Proto.Actor: "+record.Message, fields...)
	return nil
}

func (w redactingHandler) WithAttrs([]slog.Attr) slog.Handler { return w }

func (w redactingHandler) WithGroup(string) slog.Handler { return w }
