package psych

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
)

// Pins holds reviewed tool definitions and server instructions; see [Options.Pins]. It is immutable, and the zero
// value pins nothing.
type Pins struct{ set *pins.Set }

// ParsePins reads a file that "runtime pin" or [Pins.Encode] has written. The file's name is used only in error
// messages, which have the form FILE:LINE: MESSAGE.
func ParsePins(file string, data []byte) (Pins, error) {
	set, err := pins.Parse(file, data)
	return Pins{set}, err
}

// Encode returns the content of a pins file. Equal pins have equal content, so a diff of the file shows what to review.
func (p Pins) Encode() ([]byte, error) { return p.set.Encode() }

// Replace returns p with the servers of newer in place of its own entries for them. It keeps the other servers.
func (p Pins) Replace(newer Pins) Pins {
	if newer.set == nil {
		return p
	}
	return Pins{p.set.Replace(newer.set)}
}

// Add returns pins that accept what p or more accepts. Use it for a server that lists different tools for different scopes.
func (p Pins) Add(more Pins) Pins { return Pins{p.set.Add(more.set)} }

// ListPins connects to the servers of a Version and its sub-agents as scope, and returns pins that accept what they list
// now. It fails unless all of them respond. It does not change the runtime's own pins.
//
// Review the result before you use it. Pins that a program lists and applies at each start accept every change.
func (r *Runtime) ListPins(ctx context.Context, scope Scope, version Version) (Pins, error) {
	if err := r.Register(version); err != nil {
		return Pins{}, err
	}
	set, err := engine.ListPins(version, func(target engine.ProbeTarget) (*engine.Probed, error) {
		return r.engine.Probe(ctx, scope, target)
	})
	return Pins{set}, err
}

// SetPins replaces [Options.Pins], from each Run's next turn on. It logs a warning for each server that is no
// longer pinned. It fails only if the settings come from a file; see [Runtime].
func (r *Runtime) SetPins(next Pins) error {
	return r.changeSettings(func() error {
		r.engine.SetPins(next.set)
		return nil
	})
}

// PinChange is a difference between a server's pins and what the server lists.
type PinChange struct {
	// Server is the server's alias. Tool is the server's name for the tool, or "" for the instructions.
	Server string `json:"server"`
	Tool   string `json:"tool"`
	// Kind is new, changed or removed for a tool, and otherwise instructions.
	Kind string `json:"kind"`
	// Diff has lines of the pins file, each prefixed with "-" (pinned), "+" (listed now) or " ". Invisible
	// characters are escaped.
	Diff string `json:"diff"`
}

// PinChanges compares the pins with the tool lists that a Version's servers have for a scope, which may be cached.
// It skips servers that are not pinned or cannot be listed; [Runtime.Tools] reports the latter.
//
// The result covers tools that the tenant may not use, and pins may come from another tenant's tool list, so show
// it only to operators.
func (r *Runtime) PinChanges(ctx context.Context, scope Scope, version Version) ([]PinChange, error) {
	found, err := r.engine.PinChanges(ctx, scope, version)
	var changes []PinChange
	for _, change := range found {
		changes = append(changes, PinChange{Server: change.Alias, Tool: change.Tool, Kind: change.Kind, Diff: change.Diff})
	}
	return changes, err
}
