package eval

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// fillMemory stores a case's memory. Each execution has its own store, so no trial sees what another one saved.
func fillMemory(ctx context.Context, store journal.MemoryStore, definition spec.Spec, c *evalcase.Case) error {
	own := cmp.Or(cmp.Or(definition.Memory, &spec.Memory{}).Name, definition.Name)
	for _, file := range c.Memory {
		var labels []journal.Label
		for _, name := range file.Labels {
			labels = append(labels, journal.Label{Name: name})
		}
		key := journal.MemoryKey{
			Scope: messages.Scope{Tenant: c.Tenant, Principal: c.Principal},
			Name:  cmp.Or(file.Name, own),
			Path:  file.Path,
		}
		change := journal.MemoryChange{MemoryFile: memories.NewFile(key, []byte(file.Content), labels, "", time.Now())}
		err := store.ChangeMemory(ctx, change)
		if memories.IsConflict(err) {
			return fmt.Errorf("the case lists the file %s of memory %s twice", key.Path, key.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
