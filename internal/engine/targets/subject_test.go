package targets

import (
	"errors"
	"testing"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// A call may wait in its connection's queue while the JWT is replaced.
func TestToken_IsNotSentAfterTheJWTChangesItsAccount(t *testing.T) {
	f := newFixture(t)
	settings := &spec.OAuth{Grant: spec.GrantJWTBearer, Issuer: "https://auth.example", AssertionCredential: "jwt"}
	target, dialer := f.resolve(t, spec.Server{Name: "crm", OAuth: settings})
	token := dialer.token(target)
	if _, err := dialer.keeper.Restore(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := token(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	f.secrets.value = "second"
	if _, err := token(t.Context(), ""); !errors.Is(err, messages.ErrStaleKey) {
		t.Errorf("got %v, want a stale key", err)
	}

	target.Grant.Consent = ""
	if _, err := token(t.Context(), ""); !errors.Is(err, messages.ErrStaleKey) {
		t.Errorf("without an account in the key: got %v, want a stale key", err)
	}
}
