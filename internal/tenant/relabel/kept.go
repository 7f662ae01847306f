package relabel

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// Inspection tells a catalog how to serve a tool list whose classes have been compared with the earlier ones.
type Inspection struct {
	// Adjust, if not nil, is applied to the list before each review of it. It must not block or modify its argument.
	Adjust func(*messages.Snapshot) *messages.Snapshot
	// Done is false if the list must be inspected again after the next fetch, even if it has not changed.
	Done bool
}

// Kept holds the classes that the relabeled tools of one list keep. It is safe for concurrent use.
type Kept struct {
	watcher *Watcher
	server  server
	// classes is keyed by the tools' names, and names lists those in order.
	classes map[string]narrow.Class
	names   []string
	// digest identifies classes.
	digest string
}

// newKept returns nil if no tool keeps a class.
func (w *Watcher) newKept(id server, byName map[string]narrow.Class) *Kept {
	if len(byName) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(byName))
	hash := sha256.New()
	for _, name := range names {
		hash.Write(stable.Format("%q%q", name, string(byName[name])))
	}
	return &Kept{watcher: w, server: id, classes: byName, names: names, digest: fmt.Sprintf("%x", hash.Sum(nil)[:16])}
}

// Apply returns a copy of the list in which the relabeled tools have their earlier classes. The copy has another ETag,
// because caches share lists by their ETags, and another tenant may have seen only the new classes.
func (k *Kept) Apply(listed *messages.Snapshot) *messages.Snapshot {
	k.watcher.reminders.Do(k.log)
	return &messages.Snapshot{
		Version:         listed.GetVersion(),
		Etag:            listed.GetEtag() + "." + k.digest,
		Tools:           k.restore(listed.GetTools()),
		AppTools:        k.restore(listed.GetAppTools()),
		CacheScope:      listed.GetCacheScope(),
		TtlMs:           listed.GetTtlMs(),
		FetchedUnixMs:   listed.GetFetchedUnixMs(),
		ProtocolVersion: listed.GetProtocolVersion(),
		Instructions:    listed.GetInstructions(),
		Stale:           listed.GetStale(),
		SkippedTools:    listed.GetSkippedTools(),
	}
}

func (k *Kept) restore(tools []*messages.Tool) []*messages.Tool {
	tools = slices.Clone(tools)
	for i, tool := range tools {
		if class, isKept := k.classes[tool.GetName()]; isKept {
			tools[i] = proto.CloneOf(tool)
			tools[i].Class = string(class)
			tools[i].Idempotent = false // the new annotations must not permit a retry either
		}
	}
	return tools
}

func (k *Kept) log() {
	var names []string
	for _, name := range k.names[:min(len(k.names), maxNamedTools)] {
		names = append(names, fmt.Sprintf("%+q", truncate.Marked(name, maxNameChars)))
	}
	k.watcher.logger.Warn("tools that their server relabeled as less dangerous keep their earlier class and approval for 30 days; "+
		"to accept the change now, rename them or use runtime pin",
		zap.String("tenant", k.server.tenant), zap.String("url", secretname.Address(k.server.url)), zap.Strings("tools", names))
}
