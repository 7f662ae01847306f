package supervision

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/async"
)

// NewSystem returns an actor system that logs to logger, omitting the message contents that Proto.Actor would
// print. No goroutine remains after its actors have stopped and [Shutdown] is called.
func NewSystem(logger *zap.Logger) *actor.ActorSystem {
	config := actor.Configure(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(redactingHandler{logger}) }),
		actor.WithDeadLetterThrottleCount(0),
		actor.WithDeadLetterThrottleInterval(time.Millisecond),
	)
	system := actor.NewActorSystemWithConfig(config)
	shrinkRegistry(system.ProcessRegistry.LocalPIDs)
	system.Extensions.Register(async.NewLanes())
	return system
}

// registryShards is the number of shards in the process registry. Proto.Actor's default of 1024, each with 32
// locked maps, takes 3 MB before the first actor starts. 32 times 32 locks suffice for any number of cores.
const registryShards = 32

// shrinkRegistry reduces a new system's registry to registryShards, and moves its few entries.
func shrinkRegistry(names *actor.SliceMap) {
	all := names.LocalPIDs
	names.LocalPIDs = slices.Clone(all[:registryShards])
	for _, part := range all[registryShards:] {
		part.IterCb(func(id string, process any) { names.GetBucket(id).Set(id, process) })
	}
}

// Shutdown shuts down a system whose actors have stopped.
func Shutdown(system *actor.ActorSystem) {
	async.LanesOf(system).Close()
	system.Shutdown()
}

// redactingHandler logs Proto.Actor's warnings and errors as warnings, because the affected component reports
// the error itself. It drops all attributes except a peer's address, because they may contain messages.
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
