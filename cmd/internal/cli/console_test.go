package cli

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/mcptest"
)

// serve hosts the console next to the API, and uses it as the OAuth redirect URI.
func TestServe_HostsConsoleAsRedirectURI(t *testing.T) {
	t.Parallel()
	authority := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	server := mcptest.NewServer(t, mcptest.Protected(authority, mcptest.Protection{}))
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": "model: {api: openai, base_url: 'http://127.0.0.1:1'}\nspecs: specs\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n" +
			"http: {listen: '127.0.0.1:0', tokens: tokens.yaml, public_url: 'https://agents.example.com'}\n",
	})
	if err := os.Mkdir(filepath.Join(dir, "specs"), 0o755); err != nil {
		t.Fatal(err)
	}
	sales := "name: sales\nmodel: {model: m}\nmcp_servers:\n  - {name: crm, url: '" + server.URL() + "', oauth: {grant: authorization_code}}\n"
	if err := os.WriteFile(filepath.Join(dir, "specs", "sales.yaml"), []byte(sales), 0o600); err != nil {
		t.Fatal(err)
	}
	making := exec.Command("runtime", "token", "--scope", "acme/ann")
	var entry bytes.Buffer
	making.Stderr = &entry
	token, err := making.Output()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tokens.yaml"), entry.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	address := startServe(t, dir).address
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	home, err := browser.Get("http://" + address)
	if err != nil {
		t.Fatal(err)
	}
	defer home.Body.Close()
	page, err := io.ReadAll(home.Body)
	if err != nil || home.Request.URL.Path != "/console/" || !strings.Contains(string(page), "main.js") ||
		!strings.Contains(home.Header.Get("Content-Security-Policy"), "script-src 'self'") {
		t.Errorf("at %s there is %s, %v: %s", home.Request.URL, home.Status, home.Header, page)
	}
	asked, err := http.NewRequest(http.MethodPost, "http://"+address+"/v1/specs/sales/servers/crm/authorize", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	asked.Header = http.Header{"Authorization": {"Bearer " + strings.TrimSpace(string(token))}, "Content-Type": {"application/json"}}
	begun, err := browser.Do(asked)
	if err != nil {
		t.Fatal(err)
	}
	defer begun.Body.Close()
	told, err := io.ReadAll(begun.Body)
	if err != nil {
		t.Fatal(err)
	}
	shown, err := url.Parse(gjson.GetBytes(told, "page").String())
	if err != nil || shown.Query().Get("redirect_uri") != "https://agents.example.com/console/" {
		t.Errorf("%s %s", begun.Status, told)
	}
}
