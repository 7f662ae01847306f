package router_test

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/messages"
)

// A node of 0.12.0 would send the references as text.
func TestRouter_SendsFilesOnlyToNodesThatSupportThem(t *testing.T) {
	for tag, supports := range map[string]bool{"_v0.12.0": false, release.Tag: true} {
		withCluster(t, nil, func(t *testing.T, w *world) {
			w.set(func() { w.releaseTag = tag })
			caller := w.nodes[0]
			owner := w.startNode("added")
			w.announceMembers()
			time.Sleep(time.Second)

			caller.ask(&messages.CallTool{CallId: "1", Target: targetOf(t, w.ownedBy(owner)), Tool: "send", Files: []*messages.ContentPart{{Name: "/files/a"}}})
			done := responseTo[*messages.CallDone](t, caller, "1")
			isUnsent := !done.GetSent() && strings.Contains(done.GetFailure().GetMessage(), "does not support send_files")
			var reached bool
			w.set(func() { reached = len(w.carried["send"]) > 0 })
			if reached != supports || isUnsent == supports {
				t.Errorf("%q: the call reached the node: %t, and got %v", tag, reached, done)
			}
		})
	}
}
