package idempotency

import (
	"encoding/hex"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/inventory"
)

// The expected values come from 0.9.0, built with Go 1.26. U+1FAE9 is printable only since Go 1.27.
func TestKey_DoesNotDependOnTheCompiler(t *testing.T) {
	const text = "é\U0001FAE9\xff"
	key := Key{Operation: "PUT /v1/memory/" + text, Value: text}
	if got := key.name(inventory.RequestKey); got != "requests/acca15fad02a6fa9ea5bc1c3bc5b6373" {
		t.Errorf("the note's name is %s", got)
	}
	if got := hex.EncodeToString(key.digestOf([]byte(`"` + text + `"`))); got != "c424f5ff07ee6ad0a1738b5101c11ea4" {
		t.Errorf("the digest is %s", got)
	}
}
