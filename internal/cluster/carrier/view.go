package carrier

import (
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// applyView returns a copy of snapshot in which the tools that the view excludes have only a name and class.
// Its ETag covers both the list and the view. The shared snapshot is not modified.
func applyView(snapshot *messages.Snapshot, view *messages.View) *messages.Snapshot {
	if snapshot == nil || view.IsWhole() {
		return snapshot
	}
	planes := narrow.Planes{Tenant: grantOf(view.GetTenant()), Spec: grantOf(view.GetSpec()), Reachable: true}
	seen := withoutTools(snapshot)
	seen.Etag = snapshot.GetEtag() + "." + view.Digest()
	for _, tool := range snapshot.GetTools() {
		if callable, _ := narrow.Callable(tool.GetName(), planes); !callable {
			tool = &messages.Tool{Name: tool.GetName(), Class: tool.GetClass(), Narrowed: true}
		}
		seen.Tools = append(seen.Tools, tool)
	}
	return seen
}

func grantOf(names *messages.Names) narrow.Grant {
	if names.GetAll() {
		return narrow.All()
	}
	return narrow.Of(names.GetPatterns()...)
}
