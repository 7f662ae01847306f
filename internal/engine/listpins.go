package engine

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// ListPins returns the pins that accept what the servers of a Version and its sub-agents list now. It calls probe for
// each server, and fails unless all of them respond.
func ListPins(version spec.Version, probe func(ProbeTarget) (*Probed, error)) (*pins.Set, error) {
	var listed []*pins.Server
	for _, agent := range version.Tree() {
		for _, server := range agent.Spec().MCPServers {
			address, err := messages.CanonicalAddress(server.Address())
			if err != nil {
				return nil, err
			}
			found, err := probe(ProbeTargetOf(server))
			if err != nil {
				return nil, fmt.Errorf("cannot list the tools of server %q: %w", server.Name, err)
			}
			tools := slices.Concat(found.Snapshot.GetTools(), found.Snapshot.GetAppTools())
			listed = append(listed, pins.Listed(address, found.Snapshot.GetInstructions(), tools))
		}
	}
	return pins.NewSet(listed...), nil
}
