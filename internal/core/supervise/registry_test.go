package supervise_test

import (
	"fmt"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// Shrinking the registry must keep the names that Proto.Actor registered at startup.
func TestNewSystem_RegistryFindsEveryName(t *testing.T) {
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	var names []string
	for _, shard := range actor.NewActorSystem().ProcessRegistry.LocalPIDs.LocalPIDs {
		names = append(names, shard.Keys()...)
	}
	if len(names) == 0 {
		t.Fatal("Proto.Actor registered nothing")
	}
	for i := range 5000 {
		name := fmt.Sprint("actor/", i)
		names = append(names, name)
		if _, added := system.ProcessRegistry.Add(system.DeadLetter, name); !added {
			t.Fatalf("%s is already registered", name)
		}
	}
	for _, name := range names {
		if _, found := system.ProcessRegistry.Get(actor.NewPID(system.Address(), name)); !found {
			t.Errorf("%s is not found", name)
		}
	}
}
