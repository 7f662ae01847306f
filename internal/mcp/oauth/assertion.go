package oauth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/psych-systems/psych-go/secret"
)

// assertionLifetime is how long an assertion is valid. It is sent immediately, so this only allows for clock
// skew.
const assertionLifetime = 2 * time.Minute

// assertion returns a signed client assertion (RFC 7523 section 3). Its only audience is the issuer. The token
// endpoint's URL would be an unsafe audience, because a malicious server could list another server's endpoint
// as its own and obtain an assertion that is valid there.
func (i Identity) assertion(server Server) (secret.Text, error) {
	key, err := privateKeyOf(i.Key)
	if err != nil {
		return secret.Text{}, err
	}
	algorithm, err := algorithmFor(key, server)
	if err != nil {
		return secret.Text{}, err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, nil)
	if err != nil {
		return secret.Text{}, unauthorized("the client's private key cannot sign with %s", algorithm)
	}
	now := time.Now()
	signed, err := jwt.Signed(signer).Claims(jwt.Claims{
		Issuer:   i.ID,
		Subject:  i.ID,
		Audience: jwt.Audience{server.Issuer},
		ID:       rand.Text(),
		IssuedAt: jwt.NewNumericDate(now),
		Expiry:   jwt.NewNumericDate(now.Add(assertionLifetime)),
	}).Serialize()
	if err != nil {
		return secret.Text{}, unauthorized("the client's private key cannot sign with %s", algorithm)
	}
	return secret.NewText(signed), nil
}

// privateKeyOf parses a private key. It discards parser errors, which may quote the key.
func privateKeyOf(text secret.Text) (jose.JSONWebKey, error) {
	raw := strings.TrimSpace(text.Reveal())
	if strings.HasPrefix(raw, "{") {
		var key jose.JSONWebKey
		if json.Unmarshal([]byte(raw), &key) == nil && key.Valid() && !key.IsPublic() {
			return key, nil
		}
		return jose.JSONWebKey{}, unauthorized("the client's private key is not a valid private JSON Web Key")
	}
	for rest := []byte(raw); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return jose.JSONWebKey{}, unauthorized("the client's private key is neither PEM (PKCS #8, SEC 1, PKCS #1) nor a JSON Web Key")
		}
		if key, ok := readBlock(block); ok {
			return jose.JSONWebKey{Key: key}, nil
		}
	}
}

func readBlock(block *pem.Block) (crypto.PrivateKey, bool) {
	var key any
	var err error
	switch block.Type {
	case "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	default:
		return nil, false
	}
	return key, err == nil
}

// algorithmFor selects an algorithm that suits the key's type and that the server supports. A key that
// specifies an algorithm is used only with that one.
func algorithmFor(key jose.JSONWebKey, server Server) (jose.SignatureAlgorithm, error) {
	var possible []jose.SignatureAlgorithm
	switch private := key.Key.(type) {
	case *rsa.PrivateKey:
		possible = []jose.SignatureAlgorithm{jose.RS256, jose.PS256, jose.RS384, jose.PS384, jose.RS512, jose.PS512}
	case ed25519.PrivateKey:
		possible = []jose.SignatureAlgorithm{jose.EdDSA}
	case *ecdsa.PrivateKey:
		switch private.Curve {
		case elliptic.P256():
			possible = []jose.SignatureAlgorithm{jose.ES256}
		case elliptic.P384():
			possible = []jose.SignatureAlgorithm{jose.ES384}
		case elliptic.P521():
			possible = []jose.SignatureAlgorithm{jose.ES512}
		}
	}
	offered := server.TokenEndpointSigningAlgs
	for _, algorithm := range possible {
		keyAllows := key.Algorithm == "" || key.Algorithm == string(algorithm)
		serverAllows := len(offered) == 0 || slices.Contains(offered, string(algorithm))
		if keyAllows && serverAllows {
			return algorithm, nil
		}
	}
	if len(possible) == 0 {
		return "", unauthorized("the client's private key has an unsupported type").withAdvice("; use RSA, ECDSA (P-256, P-384, P-521) or Ed25519")
	}
	return "", unauthorized("the client's private key supports none of the authorization server's algorithms: %s",
		excerpt(strings.Join(offered, ", "), maxServerText))
}
