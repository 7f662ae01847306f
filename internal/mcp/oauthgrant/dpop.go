package oauthgrant

import (
	"net/http"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/mcp/dpop"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

// proofState holds the DPoP key and nonces of one [Keeper].
type proofState struct {
	// key is the DPoP key of the latest grant. It is not cleared when the grant is dropped, because requests
	// in flight still need it.
	key                        atomic.Pointer[dpop.Key]
	issuerNonce, resourceNonce dpop.Nonce
}

// Client returns the client for requests to the MCP server. With DPoP it wraps base and
// adds a proof to every request that has a token. Otherwise it returns base.
func (k *Keeper) Client(base *http.Client) *http.Client {
	if base == nil || !k.Config.GetDpop() {
		return base
	}
	client := *base
	client.Transport = dpop.Transport{Base: base.Transport, Key: k.proofs.key.Load, Nonce: &k.proofs.resourceNonce}
	return &client
}

// proofKey returns the DPoP key for a new grant, or nil if DPoP is disabled. It reuses the key of the previous
// grant, before, if there is one.
func (k *Keeper) proofKey(before *record) (*dpop.Key, error) {
	switch {
	case !k.Config.GetDpop():
		return nil, nil //nolint:nilnil // a bearer grant has no key
	case before != nil && before.proofKey != nil:
		return before.proofKey, nil
	}
	return dpop.NewKey()
}

// boundTo returns an OAuth client that binds tokens to key, unless key is nil.
func (k *Keeper) boundTo(key *dpop.Key) *oauth.Client {
	if key == nil {
		return k.oauthClient
	}
	oauthClient := *k.oauthClient
	oauthClient.DPoP = dpop.Prover{Key: key, Nonce: &k.proofs.issuerNonce}
	return &oauthClient
}
