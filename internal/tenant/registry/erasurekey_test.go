package registry

import (
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

// U+1FAE9 is printable only since Go 1.27, but an erasure that a build with Go 1.26 started must keep its marker.
func TestErasureKey_DoesNotDependOnTheCompiler(t *testing.T) {
	got := erasureKey(messages.Scope{Tenant: "acme", Principal: "zoë\U0001FAE9"})
	if want := Marker(kindErasing, All, `"acme""zoë\U0001fae9"`).ResourceKey; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
