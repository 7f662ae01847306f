package dpop

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

const (
	maxNonceBytes = 4 << 10
	// maxNonceRetries allows for a nonce that rotates during the first retry.
	maxNonceRetries = 2
)

// Nonce holds the latest nonce of one server. The zero value holds none.
type Nonce struct{ value atomic.Value }

func (n *Nonce) load() string {
	value, _ := n.value.Load().(string)
	return value
}

// update stores and returns a response's nonce. It returns "" if there is no usable one.
func (n *Nonce) update(header http.Header) string {
	value := header.Get("Dpop-Nonce")
	if value == "" || len(value) > maxNonceBytes {
		return ""
	}
	n.value.Store(value)
	return value
}

// Prover implements [oauth.Prover] for one key and authorization server.
type Prover struct {
	*Key
	Nonce *Nonce
}

// Proof implements [oauth.Prover].
func (p Prover) Proof(request *http.Request) (string, error) {
	return p.proof(request.Method, request.URL, "", p.Nonce.load())
}

// Observe implements [oauth.Prover].
func (p Prover) Observe(header http.Header) { p.Nonce.update(header) }

// Transport converts bearer requests to one resource server into DPoP requests. It retries
// a request that the server rejected with 401 to demand a nonce (RFC 9449 section 9).
type Transport struct {
	Base http.RoundTripper
	// Key returns the key that the current token is bound to.
	Key   func() *Key
	Nonce *Nonce
}

// RoundTrip implements [http.RoundTripper].
func (t Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	token, found := strings.CutPrefix(request.Header.Get("Authorization"), "Bearer ")
	if !found {
		return t.Base.RoundTrip(request)
	}
	body := request.Body
	nonce := t.Nonce.load()
	for retries := 0; ; retries++ {
		signed, err := t.sign(request, token, nonce)
		if err != nil {
			if body != nil {
				_ = body.Close()
			}
			return nil, err
		}
		signed.Body = body
		response, err := t.Base.RoundTrip(signed)
		if err != nil {
			return nil, err
		}
		// http.Client builds a redirect from response.Request. Give it the unsigned request, because a
		// redirect needs a new proof.
		response.Request = request
		nonce = t.Nonce.update(response.Header)
		canResend := body == nil || request.GetBody != nil
		if nonce == "" || !demandsNonce(response) || retries == maxNonceRetries || !canResend {
			return response, nil
		}
		_ = response.Body.Close()
		if body != nil {
			if body, err = request.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

func (t Transport) sign(request *http.Request, token, nonce string) (*http.Request, error) {
	key := t.Key()
	if key == nil {
		return nil, errors.New("the grant has no DPoP key")
	}
	proof, err := key.proof(request.Method, request.URL, token, nonce)
	if err != nil {
		return nil, err
	}
	signed := request.Clone(request.Context())
	signed.Header.Set("Authorization", "DPoP "+token)
	signed.Header.Set("Dpop", proof)
	return signed, nil
}

func demandsNonce(response *http.Response) bool {
	return response.StatusCode == http.StatusUnauthorized &&
		oauth.TokenChallenge(oauth.ChallengeFields(response.Header)).Error() == "use_dpop_nonce"
}
