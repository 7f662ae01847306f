package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

// oddLists holds a server's state for the faults warmUp, pagedLists and retiredTools.
type oddLists struct {
	// The server has started at startedAt, and lists no tools before warmAt.
	startedAt, warmAt time.Time
	// rejectsOldCursors means that a cursor is valid only for its version of the list. Otherwise it is just an offset.
	rejectsOldCursors bool
	// shiftedAt is when the list last changed between two pages, and retiredAt when each user last called toolRetired.
	shiftedAt time.Time
	retiredAt map[*user]time.Time
	// changedAt has the time of each change of the list.
	changedAt []time.Time
}

func newOddLists(w *world) oddLists {
	lists := oddLists{startedAt: time.Now(), retiredAt: map[*user]time.Time{}}
	if w.has[warmUp] {
		lists.warmAt = time.Now().Add(w.upTo(10 * time.Second))
	}
	lists.rejectsOldCursors = w.has[pagedLists] && w.oneIn(2)
	return lists
}

// constantTools are at the end of every version of a paged list.
var constantTools = []string{"first", "second"}

// rpcError is the member of a method's result that makes the response a JSON-RPC error instead.
const rpcError = "error"

// page returns the requested page of a list that starts with the tool label. Every other version has a further tool on its
// first page, which shifts the rest. The caller holds the lock.
func (s *server) page(x *exchange, label object) object {
	const pageSize = 2
	var offset, version int
	if cursor := x.message.Params.Cursor; cursor != "" {
		fmt.Sscanf(cursor, "%d of v%d", &offset, &version)
		if time.Since(s.shiftedAt) > 10*time.Second && s.sometimes(pagedLists, 2) {
			s.count("changes between two pages")
			s.shiftedAt = time.Now()
			s.changeTools()
			s.announce(s.version)
		}
		if s.rejectsOldCursors && version != s.version {
			return object{rpcError: object{"code": -32602, "message": "Invalid cursor"}}
		}
	}
	tools := []object{label}
	for _, name := range slices.Concat([]string{"occasional"}[:s.version%2], constantTools) {
		tools = append(tools, object{"name": name, "inputSchema": object{"type": "object"}})
	}
	if offset > 0 {
		return object{"resultType": "complete", "tools": tools[offset:]}
	}
	return object{"resultType": "complete", "tools": tools[:pageSize], "nextCursor": fmt.Sprintf("%d of v%d", pageSize, s.version)}
}

// retire responds to a call of toolRetired. The list has just changed, and its announcement is late. The caller holds the lock.
func (s *server) retire(x *exchange, call *request) object {
	s.changeTools()
	version := s.version
	time.AfterFunc(5*time.Second, func() { s.locked(func() { s.announce(version) }) })
	// A connection lists the tools for such errors only at a limited rate.
	if time.Since(s.retiredAt[x.owner]) > 10*time.Second && !s.has[hangingServer] {
		call.retiredVersion = version
	}
	s.retiredAt[x.owner] = time.Now()
	call.isComplete = true
	return object{"resultType": "complete", "isError": true, "content": []object{{"type": "text", "text": call.resultText()}}}
}

// resultText returns the text with which the server responds to a call.
func (r *request) resultText() string {
	if r.tool == toolRetired {
		return "Unknown tool: " + r.tool + " (" + r.id + ")"
	}
	return r.id
}

// callRetiredAndList calls a tool that the server no longer has, and then requests the list, as the Run's next turn would.
func (c *caller) callRetiredAndList(timeout time.Duration) {
	if call, err := c.call(toolRetired, timeout); err == nil {
		c.list(listing{followsRetired: call}, timeout)
	}
}

// writeRejection sends the status with which the server rejects a request, or the server's odd substitute for it.
func (s *server) writeRejection(x *exchange, status int) {
	if status == http.StatusNotFound && s.has[oddLostSessions] && s.revision == revisionStreamable && x.message.ID != nil {
		s.count("lost sessions with status 200")
		writeJSON(x.out, http.StatusOK, object{"jsonrpc": "2.0", "id": x.message.ID, "error": object{"code": -32600, "message": "Invalid session"}})
		return
	}
	x.out.WriteHeader(status)
}

// The callers of the remaining methods hold the lock.

// checkEmptyList checks that an empty list has been cached for no longer than its server had been up.
func (c *caller) checkEmptyList(r *request, list *messages.Snapshot) {
	c.count("empty lists")
	fetchedAt := time.UnixMilli(list.GetFetchedUnixMs() + 1)
	if age := r.sentAt.Sub(fetchedAt); age > max(fetchedAt.Sub(c.server.startedAt), time.Second) {
		c.violate(emptyListKept, "%s got a list that is %s old", r.id, age)
	}
}

// checkPages checks that a paged list has the tools that all of its versions have.
func (c *caller) checkPages(r *request, list *messages.Snapshot) {
	for _, name := range constantTools {
		if !slices.ContainsFunc(list.GetTools(), func(tool *messages.Tool) bool { return tool.GetName() == name }) {
			c.violateUnlessExcused(toolSkipped, finding{user: c.user, server: c.server, list: list}, "%s lacks %q", r.id, name)
		}
	}
}

// checkListAfterRetired checks that a list is newer than the one that the preceding call has proved wrong.
func (c *caller) checkListAfterRetired(r, call *request, version int) {
	if call.retiredVersion == 0 || !proto.Equal(r.target.GetKey(), call.target.GetKey()) {
		return
	}
	c.count("listings after an unknown tool")
	if version < call.retiredVersion {
		c.violate(unknownToolKept, "%s has v%d instead of v%d", r.id, version, call.retiredVersion)
	}
}
