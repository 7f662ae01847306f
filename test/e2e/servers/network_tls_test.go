package servers_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// mutualTLS serves next, and reports the client's certificate in the header X-Client.
func mutualTLS(t *testing.T, next http.Handler, auth tls.ClientAuthType, http2 bool) (*httptest.Server, *x509.CertPool) {
	t.Helper()
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("X-Client", nettest.ClientName(r))
		next.ServeHTTP(w, r)
	}))
	front.EnableHTTP2, front.TLS = http2, &tls.Config{ClientAuth: auth, MinVersion: tls.VersionTLS12}
	front.StartTLS()
	t.Cleanup(front.Close)
	roots := x509.NewCertPool()
	roots.AddCert(front.Certificate())
	return front, roots
}

func TestClientCertificate_ConnectionBelongsToOnePoolKey(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		server, secrets := newServer(t), &vault{}
		front, roots := mutualTLS(t, server, tls.RequestClientCert, http2)
		runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), RootCAs: roots, MCP: &psych.MCP{Secrets: secrets}})
		bundles := map[string]string{}
		for _, name := range []string{"shared", "rotated"} {
			certificate, key := nettest.ClientCertificate(t, name)
			bundles[name] = certificate + key
		}
		for _, step := range [][2]string{{"a", "shared"}, {"b", "shared"}, {"a", ""}, {"a", "rotated"}, {"b", "shared"}} {
			target := spec.Server{Name: "crm", URL: front.URL + "/mcp", Credential: "key"}
			if step[1] != "" {
				target.ClientCertificate = "tls"
				secrets.set(step[0], "tls", bundles[step[1]])
			}
			if call(t, runtime, step[0], target); lastCall(server).Header.Get("X-Client") != step[1] {
				t.Errorf("%q: headers = %v", step, lastCall(server).Header)
			}
		}
		owners := map[string]string{}
		for _, r := range server.Requests(mcptest.Any) {
			if owners[r.From] = cmp.Or(owners[r.From], r.Token()); owners[r.From] != r.Token() {
				t.Errorf("%s and %s shared a connection", owners[r.From], r.Token())
			}
		}
		err := probe(t, runtime, spec.Server{URL: front.URL, ClientCertificate: "garbage"})
		if got := fmt.Sprint(err); !strings.Contains(got, "must be PEM") || strings.Contains(got, "acme:garbage") {
			t.Errorf("error = %s", got)
		}
	}
}

// The other tests use ECDSA keys.
func TestClientCertificate_AcceptsEd25519Key(t *testing.T) {
	t.Parallel()
	public, private, _ := ed25519.GenerateKey(nil) // the default random source never fails
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "edwards"}, NotAfter: time.Now().Add(time.Hour)}
	certificate, certificateErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(certificateErr, keyErr); err != nil {
		t.Fatal(err)
	}
	for _, http2 := range []bool{false, true} {
		server, secrets := newServer(t), &vault{}
		secrets.set("acme", "crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
		secrets.set("acme", "private", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
		front, roots := mutualTLS(t, server, tls.RequireAnyClientCert, http2)
		runtime := harness.Start(t, psych.Options{Model: harness.ByInput(), RootCAs: roots, MCP: &psych.MCP{Secrets: secrets}})
		call(t, runtime, "acme", spec.Server{Name: "crm", URL: front.URL + "/mcp", ClientCertificate: "crt", ClientKey: "private"})
		if got := lastCall(server).Header.Get("X-Client"); got != "edwards" {
			t.Errorf("HTTP/2 %v: the server saw the certificate %q", http2, got)
		}
	}
}

func TestClientCertificate_ReachesOnlyNamedAuthorizationServers(t *testing.T) {
	t.Parallel()
	for _, want := range []string{"", "acme"} {
		// With a configured token endpoint, the runtime waits only briefly for the issuer's metadata, without which it cannot register.
		authority := mcptest.Authority{TLS: true, Clients: []mcptest.Client{{ID: "service", Secret: "client-secret"}}}
		as, server := harness.Protected(t, authority, mcptest.Protection{}, mcptest.TLS())
		front, roots := mutualTLS(t, as, tls.RequestClientCert, true)
		roots.AppendCertsFromPEM(mcptest.RootCAsPEM())
		endpoint, secrets, proxy := front.URL+mcptest.TokenEndpoint, &vault{}, nettest.NewProxy(t)
		as.Change(func(a *mcptest.Authority) {
			a.Metadata = func(document map[string]any) { document["token_endpoint"] = endpoint }
		})
		certificate, key := nettest.ClientCertificate(t, "acme")
		secrets.set("acme", "tls", certificate+key)
		secrets.set("acme", "client", "client-secret")
		grant := &spec.OAuth{PreregisteredClientID: "service", ClientSecretCredential: "client", Issuer: as.Issuer()}
		mcp := &psych.MCP{Secrets: secrets}
		if want != "" {
			mcp.AuthorizationOverrides = map[string]psych.AuthorizationOverride{server.URL(): {TokenEndpoint: endpoint}}
		}
		runtime := harness.Start(t, psych.Options{RootCAs: roots, MCP: mcp, Proxy: &egress.Proxy{URL: proxy.URL}})
		if err := probe(t, runtime, spec.Server{URL: server.URL(), ClientCertificate: "tls", OAuth: grant}); err != nil {
			t.Fatal(err)
		}
		if got := as.Requests(mcptest.TokenEndpoint)[0].Header.Get("X-Client"); got != want || !slices.Contains(proxy.Destinations(), front.Listener.Addr().String()) {
			t.Errorf("certificate = %q, want %q; proxied %v", got, want, proxy.Destinations())
		}
	}
}

func TestCLI_UsesProxyCAFileAndCertificates(t *testing.T) {
	t.Parallel()
	server, proxy, dir := newServer(t), nettest.NewTLSProxy(t), t.TempDir()
	front, _ := mutualTLS(t, server, tls.RequireAnyClientCert, true)
	llm, _ := mutualTLS(t, mcptest.NewModel(t, mcptest.Say("hello there")), tls.RequireAnyClientCert, false)
	certificate, key := nettest.ClientCertificate(t, "acme")
	for name, text := range map[string]string{
		"ca.pem":       string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})),
		"secrets.yaml": fmt.Sprintf(`{acme: {"*": {crt: %q, key: %q, api: k1}}, "*": {"*": {llm: %q}}}`, certificate, key, certificate+key),
		"runtime.yaml": fmt.Sprintf(`{secrets: {file: secrets.yaml}, egress: {allow_cidrs: [127.0.0.1], proxy: %q, no_proxy: ["a.example,b.example"], ca_file: ca.pem},
  model: {base_url: "%s/v1", client_certificate: llm}}`, proxy.URL, llm.URL),
		"spec.yaml": fmt.Sprintf(`{name: s, model: {model: m}, mcp_servers: [{name: crm, url: "%s/mcp", client_certificate: crt, client_key: key,
  credential: api, credential_scheme: "", headers: {X-A: one, X-B: {credential: api}}}]}`, front.URL),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]string{
		"run spec.yaml --input hi":   "hello there",
		"probe URL --spec spec.yaml": "whoami",
		"probe URL --header Host:x":  "protocol header",
		"probe URL --client-certificate crt --client-key key --credential api --credential-scheme= --header X-A:one --header-credential X-B:api": "whoami",
	} {
		command := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t),
			strings.Fields(strings.Replace(args, "URL", front.URL+"/mcp", 1)+" --config runtime.yaml --scope acme/ann")...)
		command.Dir = dir
		if out, err := command.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", args, err, out)
		}
	}
	for _, r := range server.Requests(mcptest.Any) {
		if got := fmt.Sprint(r.Header["Authorization"], r.Header["X-A"], r.Header["X-B"]); got != "[k1] [one] [k1]" {
			t.Errorf("headers = %s", got)
		}
	}
	for _, peer := range []*httptest.Server{front, llm} {
		if !slices.Contains(proxy.Destinations(), peer.Listener.Addr().String()) {
			t.Errorf("%s was not proxied", peer.URL)
		}
	}
}
