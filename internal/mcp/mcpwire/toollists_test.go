package mcpwire

import (
	"runtime"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// The test inspects the map, because nothing else shows that an unused list was removed.
func TestToolLists_ReleasesUnusedList(t *testing.T) {
	var lists ToolLists
	name := listKey{"etag", true}
	list := lists.loadOrStore(name, &toolList{tools: []*messages.Tool{{Name: "a"}}})
	if again := lists.loadOrStore(name, &toolList{}); again != list || lists.find(name) != list {
		t.Error("an equal list that came later is kept beside the first")
	}
	if lists.find(listKey{"etag", false}) != nil {
		t.Error("a list is shared between revisions that parse it differently")
	}
	runtime.KeepAlive(list)
	count := func() int {
		lists.mu.Lock()
		defer lists.mu.Unlock()
		return len(lists.known)
	}
	// The garbage collector runs the cleanup, so virtual time cannot replace this poll.
	for deadline := time.Now().Add(testenv.HangTimeout); count() != 0; time.Sleep(time.Millisecond) {
		if runtime.GC(); time.Now().After(deadline) {
			t.Fatal("an unused list is retained")
		}
	}
	if lists.find(name) != nil {
		t.Error("a list that is gone is found")
	}
}
