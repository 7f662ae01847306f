package harness

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Sealed wraps a token store with encryption, without which a runtime rejects a SQL store. Every call uses the same key.
func Sealed(t testing.TB, store tokenstore.Store) tokenstore.Store {
	t.Helper()
	sealed, err := tokenstore.Seal(store, secret.NewText("the token key of the tests"))
	testfail.On(t, err)
	return sealed
}
