package supervision_test

import (
	"fmt"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
)

// Shrinking the registry must keep the names that Proto.Actor registered at startup.
func TestNewSystem_RegistryFindsEveryName(t *testing.T) {
	system := supervision.NewSystem(zap.NewNop())
	defer supervision.Shutdown(system)
	names := []string{"eventstream"}
	for i := range 5000 {
		names = append(names, fmt.Sprint("actor/", i))
		if _, added := system.ProcessRegistry.Add(system.DeadLetter, names[i+1]); !added {
			t.Fatalf("%s is already registered", names[i+1])
		}
	}
	for _, name := range names {
		if _, found := system.ProcessRegistry.Get(actor.NewPID(system.Address(), name)); !found {
			t.Errorf("%s is not found", name)
		}
	}
}
