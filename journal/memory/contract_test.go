package memory_test

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/storetest"
)

func TestStore_Contract(t *testing.T) {
	storetest.Run(t, func(*testing.T) journal.Store { return memory.New(0) })
}

func TestStore_ExtendedContract(t *testing.T) {
	storetest.RunExtended(t, func(*testing.T) journal.Store { return memory.New(0) })
}
