package mcpwire

import (
	"runtime"
	"sync"
	"weak"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// ToolLists keeps one copy of a tool list for all sessions that received identical bytes marked as public (MCP
// 2026-07-28, "Caching"). Each session still fetches its own list. The copy is freed with the last session
// that uses it. The zero value is ready, and it is safe for concurrent use.
type ToolLists struct {
	mu    sync.Mutex
	known map[listKey]weak.Pointer[toolList]
	// compared holds the recent lists whose pages are known to fit together. It is created on first use.
	compared *cache.Cache[comparedList, struct{}]
}

// comparedList identifies a list by its server's URL and its [listing.rawDigest]. Without the URL, a tenant's own server could
// count requests to learn which lists other servers have.
type comparedList struct{ url, digest string }

const maxComparedLists = 1024

// noteCompared records that the pages of a list fit together. With "session: run", each Run would otherwise compare them again.
func (l *ToolLists) noteCompared(list comparedList) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.compared == nil {
		l.compared = cache.New[comparedList, struct{}](maxComparedLists)
	}
	l.compared.Put(list, struct{}{}, 1)
}

func (l *ToolLists) wasCompared(list comparedList) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.compared == nil {
		return false
	}
	_, found := l.compared.Get(list)
	return found
}

// listKey is the key of a tool list in [ToolLists]. Its etag field is the digest of the list's raw pages; see
// [listing.rawDigest].
type listKey struct {
	etag string
	// modern is true if the list was parsed for 2026-07-28 or later. The same bytes can then give a different list,
	// because tools with invalid x-mcp-header annotations are omitted.
	modern bool
}

// toolList is a parsed tool list. It is immutable.
type toolList struct {
	// etag identifies the definitions, regardless of order and formatting.
	etag     string
	tools    []*messages.Tool
	bindings map[string][]paramBinding
	// classes maps the name of each tool that is not read-only to its class.
	classes map[string]narrow.Class
	// appTools holds the tools that only the server's pages may call.
	appTools []*messages.Tool
	// taskSupport maps the name of each tool that can run as a task to its execution.taskSupport, such as "optional" or
	// "required". It is empty since revision 2026-07-28.
	taskSupport map[string]string
	// skipped describes the first maxSkipped invalid tools, which were omitted.
	skipped []string
}

const maxSkipped = 20

func (l *toolList) allInvalid() bool { return len(l.skipped) > 0 && len(l.tools) == 0 }

// find returns the tool list that some session has stored under name, or nil if there is none or l is nil.
func (l *ToolLists) find(name listKey) *toolList {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.known[name].Value()
}

// loadOrStore returns the tool list that another session has stored under name. If there is none, it stores list for
// other sessions to share, and returns it.
func (l *ToolLists) loadOrStore(name listKey, list *toolList) *toolList {
	if l == nil {
		return list
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.known[name].Value(); other != nil {
		return other
	}
	if l.known == nil {
		l.known = make(map[listKey]weak.Pointer[toolList])
	}
	l.known[name] = weak.Make(list)
	runtime.AddCleanup(list, l.forget, name)
	return list
}

// forget removes the entry for name after its list has been garbage collected, unless a new list has been stored there
// since.
func (l *ToolLists) forget(name listKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known[name].Value() == nil {
		delete(l.known, name)
	}
}
