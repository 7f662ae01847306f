package runstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// editedFiles returns the files that a waiting call would send with an approver's arguments. It rejects the edit if one
// cannot be sent. Only the process that executes the Run knows whether a launcher has a sandbox, so that one checks it.
func editedFiles(ctx context.Context, store journal.Store, root *journal.State, wait *journal.Suspended, arguments []byte) ([]journal.File, error) {
	agent, _ := gate.SpecOf(root.Started, wait.Origin.Agent)
	i := slices.IndexFunc(agent.MCPServers, func(server spec.Server) bool { return server.Name == wait.Server && server.SendFiles })
	if i < 0 {
		return nil, nil
	}
	server := agent.MCPServers[i]
	if server.Resources && (wait.Tool == toolcall.ListResources || wait.Tool == toolcall.ReadResource) {
		return nil, nil
	}
	caller, err := State(ctx, store, cmp.Or(wait.Origin.RunID, root.RunID), maxFileLookupBytes)
	if err != nil {
		return nil, err
	}
	files, err := fileref.Resolve(arguments, caller.Files, fileref.Forms(&agent, server.Launcher != ""))
	if err != nil {
		return nil, invalidEdit(err.Error())
	}
	return files, nil
}
