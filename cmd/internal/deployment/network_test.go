package deployment

import (
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// companyNetwork describes how an identity provider or a collector is reached. It always has a loopback address, which
// the egress policy does not allow.
type companyNetwork struct {
	start    func(http.Handler) *httptest.Server
	egress   string
	useProxy bool
	proxied  bool
}

var companyNetworks = map[string]companyNetwork{
	"plain":              {start: httptest.NewServer},
	"private CA":         {start: httptest.NewTLSServer, egress: "ca_file: ca.pem"},
	"proxy":              {start: httptest.NewServer, useProxy: true, proxied: true},
	"proxy, private CA":  {start: httptest.NewTLSServer, egress: "ca_file: ca.pem", useProxy: true, proxied: true},
	"listed in no_proxy": {start: httptest.NewTLSServer, egress: "ca_file: ca.pem, no_proxy: [127.0.0.1]", useProxy: true},
}

// load returns a deployment that has a proxy and the given settings. When the test ends, it checks whether the proxy
// was used to reach service.
func (n companyNetwork) load(t *testing.T, service *httptest.Server, settings string) *Deployment {
	t.Helper()
	proxy := nettest.NewProxy(t)
	t.Cleanup(func() {
		if proxied := slices.Contains(proxy.Destinations(), service.Listener.Addr().String()); proxied != n.proxied {
			t.Errorf("proxied = %t, want %t", proxied, n.proxied)
		}
	})
	directory := t.TempDir()
	if certificate := service.Certificate(); certificate != nil {
		bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})
		testfail.On(t, os.WriteFile(filepath.Join(directory, "ca.pem"), bundle, 0o600))
	}
	file := filepath.Join(directory, "runtime.yaml")
	testfail.On(t, os.WriteFile(file, fmt.Appendf(nil, "%s\negress: {proxy: %q, %s}", settings, proxy.URL, n.egress), 0o600))
	d, err := Load(file)
	testfail.On(t, err)
	return d
}

// signIn starts an identity provider, and authenticates one of its tokens.
func (n companyNetwork) signIn(t *testing.T) error {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	testfail.On(t, err)
	routes := http.NewServeMux()
	issuer := n.start(routes)
	t.Cleanup(issuer.Close)
	routes.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, issuer.URL, issuer.URL+"/keys")
	})
	routes.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		testfail.Note(t, json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}}))
	})
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	testfail.On(t, err)
	expiry := time.Now().Add(time.Hour).Unix()
	signed, err := signer.Sign(fmt.Appendf(nil, `{"iss": %q, "aud": "psych", "sub": "ann", "tenant": "acme", "exp": %d}`, issuer.URL, expiry))
	testfail.On(t, err)
	token, err := signed.CompactSerialize()
	testfail.On(t, err)

	d := n.load(t, issuer, fmt.Sprintf("http: {listen: '127.0.0.1:8080', oidc: {issuer: %q, audiences: [psych], use_proxy: %t}}", issuer.URL, n.useProxy))
	callers, err := d.authenticators(*d.Config.HTTP, &Runtime{logger: zap.NewNop()})
	testfail.On(t, err)
	_, err = callers.Authenticate(t.Context(), token)
	return err
}

func TestSignIn_UsesTheCAFileAndOptsInToTheProxy(t *testing.T) {
	for name, network := range companyNetworks {
		t.Run(name, func(t *testing.T) { testfail.On(t, network.signIn(t)) })
	}
}

func TestSignIn_RejectsAnUnknownAuthority(t *testing.T) {
	for _, useProxy := range []bool{false, true} {
		network := companyNetwork{start: httptest.NewTLSServer, useProxy: useProxy, proxied: useProxy}
		if err := network.signIn(t); failure.KindOf(err) != failure.KindBusy {
			t.Errorf("use_proxy: %t: got %v, want an unavailable provider", useProxy, err)
		}
	}
}

func TestTraces_UseTheCAFileAndOptInToTheProxy(t *testing.T) {
	version, err := spec.Parse("spec.yaml", []byte("{name: a, model: m}"))
	testfail.On(t, err)
	for name, network := range companyNetworks {
		t.Run(name, func(t *testing.T) {
			var exported atomic.Bool
			collector := network.start(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				exported.Store(r.URL.Path == "/v1/traces")
			}))
			t.Cleanup(collector.Close)
			d := network.load(t, collector, fmt.Sprintf("store: memory\ntelemetry: {otlp: %q, use_proxy: %t}", collector.URL, network.useProxy))
			records, err := d.Records(t.Context())
			testfail.On(t, err)
			model := psych.OpenAI(mcptest.NewModel(t, mcptest.Say("hello")).URL(), nil)
			runtime, err := d.Start(t.Context(), StartOptions{Records: records, Model: model, Logger: zap.NewNop()})
			testfail.On(t, err)
			run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "acme"}, version, "hi")
			testfail.On(t, err)
			_, err = run.Wait(t.Context())
			testfail.Note(t, err)
			runtime.Shutdown() // flushes the spans
			if !exported.Load() {
				t.Error("the collector received no trace")
			}
		})
	}
}
