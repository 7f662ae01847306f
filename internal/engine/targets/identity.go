package targets

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
)

// signedIdentity is the credential identity in the pool key of a server whose Spec sets "identity: true", so that its
// requests carry a signed identity token. The token's claims come from the other parts of the pool key, so this one
// value serves all users. Neither a new token nor a new signing key changes the pool key.
//
// The target of such a server names no secret. Nodes send this value to each other, so it must not change.
const signedIdentity = "psych-signed-identity:1"

// identityAdvice explains a 401 from a server that gets identity tokens. The server verifies them with the runtime's public
// keys, which a command such as "runtime run" or "runtime tools" does not publish.
const identityAdvice = `a likely cause is that it cannot fetch the runtime's public keys, so check that "runtime serve" is running ` +
	`and that the server can reach /.well-known/jwks.json there, and then its issuer and audience`

// identityTokens returns the function that supplies the signed identity token for each request. The token's user and
// audience come from the connection's pool key, so a message to the connection cannot change them.
func (k *keyDialer) identityTokens(use policy.Use) func(context.Context, string) (mcpwire.Token, error) {
	source := k.Identity.Source(k.key)
	return func(context.Context, string) (mcpwire.Token, error) {
		if err := k.Planes.Admit(use); err != nil {
			return mcpwire.Token{}, err
		}
		// This node cannot sign tokens, but the node that executes the Run can, or it would not have computed this pool
		// key. So their configurations differ, as during a rolling restart, and the Run should retry.
		if err := k.Identity.Err(); err != nil {
			return mcpwire.Token{}, failure.New(failure.KindMcpServerUnreachable,
				"the node that owns the connection cannot sign: "+err.Error(), messages.ErrOwnFault)
		}
		token, err := source.Token()
		return mcpwire.Token{Value: token, Advice: identityAdvice}, err
	}
}
