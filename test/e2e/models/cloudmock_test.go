package models_test

import (
	"bytes"
	"crypto"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/aws/smithy-go/eventstream"

	"github.com/psych-systems/psych-go/mcptest"
)

const (
	cloudSecret  = "cl0udSecretValue"
	vertexPath   = "/v1/projects/p/locations/global"
	tenantBearer = "Bearer sk-acme"
)

var serviceAccountKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// cloudMock is a vendor's token service and model endpoint on one TLS socket. It checks credentials and the
// vendor's request format, and then lets an mcptest.Model respond.
type cloudMock struct {
	*httptest.Server
	t      *testing.T
	vendor string
	model  *mcptest.Model

	mu sync.Mutex
	// issued counts tokens. Those up to revoked are rejected.
	issued, revoked int
	// tokenStatus, if not 0, is the status of the token service.
	tokenStatus int
	paths       []string
}

func newCloudMock(t *testing.T, vendor string, model *mcptest.Model) *cloudMock {
	m := &cloudMock{t: t, vendor: vendor, model: model}
	m.Server = httptest.NewTLSServer(m)
	t.Cleanup(m.Close)
	return m
}

func (m *cloudMock) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func cloudToken(n int) string { return fmt.Sprintf("cloudToken%04d", n) }

// identity returns the secret that selects this mock, so that no test uses a default credential chain. AWS has
// no token service here, so each call issues a session token.
func (m *cloudMock) identity() string {
	fields := map[string]string{"tenantId": "tenant", "clientId": "app", "clientSecret": cloudSecret, "activeDirectoryEndpointUrl": m.URL}
	switch m.vendor {
	case "aws":
		m.locked(func() {
			m.issued++
			fields = map[string]string{"AccessKeyId": "AKIDEXAMPLE", "SecretAccessKey": cloudSecret, "SessionToken": cloudToken(m.issued)}
		})
	case "google":
		key, err := serviceAccountKey()
		check(m.t, err)
		fields = map[string]string{
			"type": "service_account", "client_email": "agent@example.com", "token_uri": m.URL + "/token",
			"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		}
	}
	text, _ := json.Marshal(fields)
	return string(text)
}

func (m *cloudMock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	m.mu.Lock()
	defer m.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case strings.HasSuffix(r.URL.Path, "openid-configuration"):
		_, _ = fmt.Fprintf(w, `{"issuer":"%[1]s/v2.0","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token"}`, m.URL+"/tenant")
	case strings.HasSuffix(r.URL.Path, "/token"):
		m.issueToken(w, string(body))
	default:
		m.paths = append(m.paths, r.RequestURI)
		if status := m.authenticate(r, body); status != http.StatusOK {
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, `{"message":"bad credential %s %s"}`, r.Header.Get("X-Amz-Security-Token"), r.Header.Get("Authorization"))
			return
		}
		m.respond(w, r, body)
	}
}

func (m *cloudMock) issueToken(w http.ResponseWriter, body string) {
	if m.tokenStatus != 0 {
		w.WriteHeader(m.tokenStatus)
		_, _ = fmt.Fprintf(w, `{"error":"invalid_client","error_description":%q}`, cloudSecret)
		return
	}
	form, _ := url.ParseQuery(body)
	valid := form.Get("client_secret") == cloudSecret && strings.Contains(form.Get("scope"), ".azure.com/.default")
	if parts := strings.Split(form.Get("assertion"), "."); len(parts) == 3 {
		key, _ := serviceAccountKey()
		signature, _ := base64.RawURLEncoding.DecodeString(parts[2])
		digest := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
		valid = rsa.VerifyPKCS1v15(&key.PublicKey, crypto.SHA256, digest[:], signature) == nil
	}
	if !valid {
		m.t.Errorf("invalid token request: %s", body)
	}
	m.issued++
	_, _ = fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, cloudToken(m.issued))
}

func (m *cloudMock) authenticate(r *http.Request, body []byte) int {
	token, rejection := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), http.StatusUnauthorized
	switch {
	case r.Header.Get("Authorization") == tenantBearer, r.Header.Get("X-Api-Key") == "sk-acme":
		return http.StatusOK
	case r.Header.Get("X-Api-Key") != "":
		m.t.Error("the request also has X-Api-Key")
	case m.vendor == "aws":
		if token, rejection = r.Header.Get("X-Amz-Security-Token"), http.StatusForbidden; !validSigV4(r, body) {
			m.t.Errorf("invalid signature for %s", r.RequestURI)
		}
	}
	if token <= cloudToken(m.revoked) || token > cloudToken(m.issued) {
		return rejection
	}
	return http.StatusOK
}

var sigV4Header = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/(\d{8}/us-east-1/bedrock/aws4_request), SignedHeaders=(\S*host\S*), Signature=(\w+)$`)

// validSigV4 computes a signature from the received bytes, without the AWS SDK.
func validSigV4(r *http.Request, body []byte) bool {
	match := sigV4Header.FindStringSubmatch(r.Header.Get("Authorization"))
	if match == nil {
		return false
	}
	path, query, _ := strings.Cut(r.RequestURI, "?")
	lines := []string{r.Method, strings.ReplaceAll(url.QueryEscape(path), "%2F", "/"), query}
	r.Header.Set("Host", r.Host)
	for name := range strings.SplitSeq(match[2], ";") {
		lines = append(lines, name+":"+r.Header.Get(name))
	}
	canonical := strings.Join(append(lines, "", match[2], fmt.Sprintf("%x", sha256.Sum256(body))), "\n")
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), match[1], sha256.Sum256([]byte(canonical)))
	key := []byte("AWS4" + cloudSecret)
	for _, step := range append(strings.Split(match[1], "/"), toSign) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(step))
		key = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", key) == match[3]
}

func (m *cloudMock) respond(w http.ResponseWriter, r *http.Request, body []byte) {
	invoke := strings.HasSuffix(r.URL.Path, "/invoke-with-response-stream")
	if invoke || strings.HasSuffix(r.URL.Path, ":streamRawPredict") {
		var members map[string]any
		_ = json.Unmarshal(body, &members)
		version := map[bool]string{true: "bedrock-2023-05-31", false: "vertex-2023-10-16"}[invoke]
		if members["model"] != nil || members["anthropic_version"] != version || (members["stream"] == nil) != invoke {
			m.t.Errorf("invalid body for %s: %s", r.URL.Path, body)
		}
		delete(members, "anthropic_version")
		members["model"], members["stream"] = "claude", true
		body, _ = json.Marshal(members)
		r.URL.Path = "/v1/messages"
	}
	r.URL.Path = "/v1" + regexp.MustCompile(`/(chat/completions|responses|messages)$`).FindString(r.URL.Path)
	r.Body = io.NopCloser(bytes.NewReader(body))
	if !invoke {
		m.model.ServeHTTP(w, r)
		return
	}
	recorder := httptest.NewRecorder()
	m.model.ServeHTTP(recorder, r)
	w.Header().Set("Content-Type", "application/vnd.amazon.eventstream")
	var frame eventstream.Message
	if recorder.Code != http.StatusOK {
		frame.Headers.Set(":message-type", eventstream.StringValue("exception"))
		frame.Headers.Set(":exception-type", eventstream.StringValue("validationException"))
		frame.Payload = []byte(`{"message":"failed within the stream"}`)
		_ = eventstream.NewEncoder().Encode(w, frame)
		return
	}
	frame.Headers.Set(":message-type", eventstream.StringValue("event"))
	frame.Headers.Set(":event-type", eventstream.StringValue("chunk"))
	for line := range strings.Lines(recorder.Body.String()) {
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			frame.Payload, _ = json.Marshal(map[string]any{"bytes": []byte(data), "p": "abc"})
			_ = eventstream.NewEncoder().Encode(w, frame)
		}
	}
}
