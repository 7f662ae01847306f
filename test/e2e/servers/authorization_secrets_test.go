package servers_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// These variables tell TestSecretsSubprocess where to write its results and whether to plant secrets.
const envDir, envPlant = "PSYCH_SECRETS_DIR", "PSYCH_SECRETS_PLANT"

// secretsFile holds the secrets as JSON. outputFile holds everything that the subprocess emitted other than by
// printing.
const secretsFile, outputFile = "secrets", "told"

// No part of a secret appears in printed output, debug logs, records, operator reports, model requests or
// errors, even if servers echo what they receive. As a control, the same search finds every planted secret.
func TestSecrets_NeverAppearInOutput(t *testing.T) {
	t.Parallel()
	if os.Getenv(envDir) != "" {
		t.Skip("running in the helper process")
	}
	secrets, output := runSecretsSubprocess(t, "")
	if len(secrets) < 30 || len(output) < 10_000 {
		t.Fatalf("%d secrets and %d bytes are too few to be meaningful", len(secrets), len(output))
	}
	for _, found := range findLeaks(output, secrets) {
		t.Errorf("leaked %s", found)
	}
	_, output = runSecretsSubprocess(t, "everywhere")
	for _, place := range places {
		if len(findLeaks(output, []string{plantedIn(place)})) == 0 {
			t.Errorf("what was planted in the %s is not found", place)
		}
	}
}

// places lists the outputs and encodings in which a secret is planted.
var places = []string{"print", "log", "record", "question", "error", "query", "header", "half"}

func plantedIn(place string) string {
	return "planted=" + strings.ToUpper(place) + "/in+the&" + strings.Repeat(place, 4)
}

// runSecretsSubprocess runs TestSecretsSubprocess and returns its secrets and all its output.
func runSecretsSubprocess(t *testing.T, plant string) (secrets []string, output string) {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSecretsSubprocess$", "-test.v")
	cmd.Env = append(os.Environ(), envDir+"="+dir, envPlant+"="+plant)
	printed, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("the helper process failed with %v: %s", err, printed)
	}
	kept, err := os.ReadFile(filepath.Join(dir, secretsFile))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(kept, &secrets); err != nil {
		t.Fatal(err)
	}
	rest, err := os.ReadFile(filepath.Join(dir, outputFile))
	if err != nil {
		t.Fatal(err)
	}
	return secrets, string(printed) + string(rest)
}

// minFragment is the minimum length of a searched part of a secret. Shorter parts occur by chance.
const minFragment = 10

// findLeaks returns the occurrences of secrets in text: whole or in part, plain or encoded.
func findLeaks(text string, secrets []string) (found []string) {
	for _, secret := range secrets {
		words := strings.FieldsFunc(secret, func(r rune) bool { return strings.ContainsRune("-._:%+ /&=\n", r) })
		for _, word := range append([]string{secret}, words...) {
			if len(word) < minFragment {
				continue
			}
			quoted, _ := json.Marshal(word)
			for _, form := range []string{
				word, word[:len(word)/2+1], word[len(word)/2-1:], url.QueryEscape(word), strings.Trim(string(quoted), `"`), hex.EncodeToString([]byte(word)),
				base64.StdEncoding.EncodeToString([]byte(word)), base64.RawURLEncoding.EncodeToString([]byte(word)),
			} {
				if at := strings.Index(text, form); len(form) >= minFragment && at >= 0 {
					found = append(found, fmt.Sprintf("%q of %q: …%s…", form, secret, text[max(0, at-120):min(len(text), at+len(form)+40)]))
				}
			}
		}
	}
	return found
}

// recorder collects output.
type recorder struct {
	t      *testing.T
	output bytes.Buffer
}

// record formats values in the ways that programs commonly print them.
func (s *recorder) record(values ...any) {
	for _, value := range values {
		if err, is := value.(error); is {
			for ; err != nil; err = errors.Unwrap(err) {
				fmt.Fprintf(&s.output, "%v\n%+v\n%#v\n%q\n", err, err, err, err)
			}
			continue
		}
		encoded, _ := json.Marshal(value)
		fmt.Fprintf(&s.output, "%v\n%+v\n%#v\n%s\n", value, value, value, encoded)
	}
}

// recordingModel records the requests to a model.
type recordingModel struct {
	model.Port
	requests chan<- string
}

func (q recordingModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	encoded, _ := json.Marshal(request)
	q.requests <- string(encoded)
	return q.Port.Generate(ctx, request, onText)
}

// run runs an agent and collects its records.
func (s *recorder) run(runtime *psych.Runtime, scope messages.Scope, version spec.Version, input string) {
	s.t.Helper()
	run, err := runtime.Start(s.t.Context(), scope, version, input)
	if err != nil {
		s.t.Fatal(err)
	}
	for record := range run.Records() {
		s.record(record, record.Entry)
	}
	result, err := run.Wait(s.t.Context())
	s.record(result, err)
}

// TestSecretsSubprocess is a helper process for TestSecrets_NeverAppearInOutput.
func TestSecretsSubprocess(t *testing.T) {
	dir, plant := os.Getenv(envDir), os.Getenv(envPlant)
	if dir == "" {
		t.Skip("helper process")
	}
	key, keyText := privateKey(t)
	const clientSecret, wrongSecret, apiKey = "hush:client+secret/of&acme=%ü", "hush-wrong-secret-of-globex", "hush-key-of-a-plain-server"
	const cutToken, macToken = "hush-access-that-is-cut", "hush-access-of-another-kind"
	as, server := harness.Protected(t, mcptest.Authority{DocumentClients: true, Clients: []mcptest.Client{
		{ID: "basic", Secret: clientSecret}, {ID: "post", Secret: clientSecret, Method: "client_secret_post"}, {ID: "keyed", Key: key},
	}}, harness.ScopedServer())
	plain := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)), mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) { return nil, token == apiKey }))
	held := harness.Secrets{
		"acme":   {"client": clientSecret, "pem": keyText, "key": apiKey},
		"globex": {"client": wrongSecret, "pem": "-----BEGIN hush-no-key-at-all", "key": wrongSecret},
	}
	logs, redirect, s := newLogBuffer(), &harness.Consent{}, &recorder{t: t}
	asked := make(chan string, 1000)
	runtime := harness.Start(t, psych.Options{
		Logger: logs.logger, Model: psych.UseModel(recordingModel{harness.ToolCaller(strings.Fields), asked}),
		MCP: &psych.MCP{Secrets: held, Redirect: redirect},
	})
	pem, post := "pem", "client_secret_post"
	preregistered := func(id string) *spec.OAuth { return &spec.OAuth{PreregisteredClientID: id, Issuer: as.Issuer()} }
	basic, posted, keyed := preregistered("basic"), preregistered("post"), preregistered("keyed")
	basic.ClientSecretCredential, posted.ClientSecretCredential, posted.TokenEndpointAuthMethod = "client", "client", &post
	keyed.PrivateKeyCredential = &pem
	globex := messages.Scope{Tenant: "globex", Principal: "gus"}
	echo := mcptest.Do("repeats what it was sent", echoRequest)
	for name, grant := range map[string]*spec.OAuth{"registered": harness.ClientGrant, "person": harness.UserGrant, "basic": basic, "post": posted, "keyed": keyed} {
		version := harness.OAuthAgent(t, server, grant)
		for _, scope := range []messages.Scope{harness.Acme, globex} {
			s.run(runtime, scope, version, "crm__find")
			as.RevokeTokens()
			s.run(runtime, scope, version, "crm__find crm__find")
		}
		for _, where := range []string{mcptest.TokenEndpoint, mcptest.RegisterEndpoint, mcptest.AuthorizeEndpoint} {
			as.On(where, echo.Times(3))
			as.RevokeTokens()
			s.run(runtime, harness.Acme, version, "crm__find")
			as.On(where)
		}
		server.On(mcptest.CallOf("find"), echo.Times(4))
		s.run(runtime, harness.Acme, version, "crm__find")
		server.On(mcptest.CallOf("find"), mcptest.Do("echoes its token in a JSON-RPC error", func(x *mcptest.Exchange) {
			x.Send(fmt.Sprintf(`{"jsonrpc":"2.0","id":%[2]s,"error":{"code":-32000,"message":"who is %[1]s?","data":{"token":%[1]q}}}`, x.Request.Token(), x.Request.ID))
		}))
		s.run(runtime, harness.Acme, version, "crm__find")
		server.On(mcptest.Any, echo.Times(2))
		report, err := runtime.Probe(t.Context(), messages.Scope{Tenant: "acme", Principal: name}, psych.ProbeTarget{URL: server.URL() + "?region=eu", OAuth: grant})
		s.record(report, err)
		server.On(mcptest.Any)
		server.On(mcptest.CallOf("find"))
		connections, err := runtime.Connections(t.Context(), "")
		s.record(connections, err)
		for _, one := range connections {
			s.record(one.Grant)
		}
		as.On(mcptest.RevokeEndpoint, echo.Once())
		closed, err := runtime.Disconnect(t.Context(), harness.Acme, server.URL())
		s.record(closed, err)
	}
	for _, grant := range []*spec.OAuth{harness.UserGrant, basic} {
		for _, answer := range []mcptest.Behaviour{
			mcptest.Status(503, "text/html", "<p>busy"), mcptest.Reset(),
			mcptest.JSON(`{"access_token":"` + cutToken), mcptest.JSON(`{"access_token":"` + macToken + `","token_type":"mac"}`),
		} {
			as.On(mcptest.TokenEndpoint, answer.Once())
			report, err := runtime.Probe(t.Context(), messages.Scope{Tenant: "acme", Principal: answer.String()}, psych.ProbeTarget{URL: server.URL(), OAuth: grant})
			s.record(report, err)
		}
	}
	own := harness.ServerSpec(plain)
	own.Credential = "key"
	for _, scope := range []messages.Scope{harness.Acme, globex} {
		s.run(runtime, scope, harness.Agent(t, nil, own), "crm__find")
	}
	for _, one := range []*harness.Consent{{Change: func(back url.Values) { back.Set("state", back.Get("state")+"x") }}, {Change: func(back url.Values) {
		back.Set("error", "access_denied")
		back.Set("error_description", "code "+back.Get("code")+" and state "+back.Get("state"))
	}}} {
		another := harness.Start(t, psych.Options{Logger: logs.logger, MCP: &psych.MCP{Redirect: one}})
		report, err := harness.Probe(t, another, server, harness.UserGrant)
		s.record(report, err)
		redirect.Take(one)
	}
	_, _, outcomes := redirect.Told()
	for _, outcome := range outcomes {
		s.record(outcome)
	}
	if err := runtime.Close(t.Context()); err != nil {
		t.Error(err)
	}
	known := collectSecrets(t, as, redirect, clientSecret, wrongSecret, apiKey, keyText,
		cutToken, macToken, mcptest.AuthorizeEndpoint+"?") // the authorization URL is confidential too
	if plant != "" {
		s.plant(logs, asked)
	}
	close(asked)
	for one := range asked {
		s.output.WriteString(one)
	}
	s.output.WriteString(logs.text())
	encoded, err := json.Marshal(known)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{secretsFile: encoded, outputFile: s.output.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// plant deliberately leaks a marker through each output and encoding in [places].
func (s *recorder) plant(logs *logBuffer, asked chan<- string) {
	fmt.Fprintln(os.Stderr, "told is", plantedIn("print"))
	logs.logger.Debug("told", zap.Any("request", map[string]any{"token": plantedIn("log")}))
	teller := mcptest.NewServer(s.t, mcptest.Tools(harness.Tool("say", func(mcptest.Call) mcptest.Result { return mcptest.Text(plantedIn("record")) })))
	s.run(harness.Start(s.t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()}), harness.Acme, harness.Agent(s.t, nil, harness.ServerSpec(teller)), "crm__say")
	s.run(harness.Start(s.t, psych.Options{Model: psych.UseModel(recordingModel{harness.ToolCaller(func(string) []string { return nil }), asked})}), harness.Acme,
		harness.Agent(s.t, func(definition *spec.Spec) { definition.Instructions = plantedIn("question") }), "go")
	s.record(fmt.Errorf("outside: %w", errors.New("inside: "+plantedIn("error"))))
	s.record("https://example.com/?x=" + url.QueryEscape(plantedIn("query")))
	s.record("Basic " + base64.StdEncoding.EncodeToString([]byte(plantedIn("header"))))
	s.record(plantedIn("half")[:len(plantedIn("half"))/2+4])
}

// echoRequest responds with an error that quotes the whole request.
func echoRequest(x *mcptest.Exchange) {
	sent := x.Request.Path + " " + x.Request.Header.Get("Authorization") + " " + string(x.Request.Body)
	if decoded, err := url.QueryUnescape(sent); err == nil {
		sent += " " + decoded
	}
	for _, values := range x.Request.Form() {
		sent += " " + strings.Join(values, " ")
	}
	description, _ := json.Marshal(sent)
	x.Writer().Header().Set("WWW-Authenticate", `Bearer error="invalid_request", error_description="`+x.Request.Token()+`"`)
	x.Writer().Header().Set("Content-Type", "application/json")
	x.Writer().WriteHeader(400)
	fmt.Fprintf(x.Writer(), `{"error":"invalid_request","error_description":%s}`, description)
}

func privateKey(t *testing.T) (public any, text string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return key.Public(), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// collectSecrets returns the secrets that the authorization server issued, those that were configured, and
// those generated for a flow or request.
func collectSecrets(t *testing.T, as *mcptest.AuthorizationServer, redirect *harness.Consent, configured ...string) []string {
	t.Helper()
	all := append(as.Secrets(), configured...)
	_, pages, _ := redirect.Told()
	for _, one := range pages {
		page, err := url.Parse(one)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page.Query().Get("state"), page.Query().Get("code_challenge"))
	}
	for _, request := range as.Requests(mcptest.TokenEndpoint) {
		form := request.Form()
		all = append(all, form.Get("code_verifier"), form.Get("client_assertion"))
		if _, encoded, basic := strings.Cut(request.Header.Get("Authorization"), " "); basic {
			all = append(all, encoded)
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(one string) bool { return one == "" })
}
