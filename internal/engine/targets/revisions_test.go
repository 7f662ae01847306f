package targets

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestRevisions_ExpireAlthoughSessionsKeepUsingThem(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, "https://crm.example/mcp", messages.TransportHTTP, "")
		if err != nil {
			t.Fatal(err)
		}
		var cache revisions
		for range 2 {
			cache.set(key, initializeRevision)
			time.Sleep(revisionTTL / 2)
			if got := cache.get(key); got != initializeRevision {
				t.Fatalf("before the expiry, the revision is %q", got)
			}
		}
		time.Sleep(time.Second)
		if got := cache.get(key); got != "" {
			t.Errorf("after the expiry, the revision is %q", got)
		}
	})
}
