package cli

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/mcptest"
)

// fakeTerminal records output and sends each displayed URL to pages.
type fakeTerminal struct {
	mu    sync.Mutex
	text  bytes.Buffer
	pages chan string
}

var shownURL = regexp.MustCompile(`(?m)^  (http\S+)$`)

func (s *fakeTerminal) Write(written []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := shownURL.FindSubmatch(written); found != nil {
		s.pages <- string(found[1])
	}
	return s.text.Write(written)
}

func (s *fakeTerminal) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// runInteractive runs a command line as if on a terminal, and returns its exit code.
func runInteractive(out io.Writer, errs *fakeTerminal, args ...string) int {
	p := &program{in: strings.NewReader(""), out: out, errs: errs, err: errs, width: func() int { return 80 }, interactive: true}
	root := p.root()
	root.SetArgs(args)
	err := root.Execute()
	if err == nil {
		return exitDone
	}
	fmt.Fprintf(errs, "runtime: %s\n", terminal.Printable(err.Error()))
	return exitCode(err)
}

// The command shows the authorization URL, receives the callback on loopback, and continues. The next command
// reuses the grant.
func TestConsent_AuthorizesServerOnTerminal(t *testing.T) {
	authorization := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	server := mcptest.NewServer(t, mcptest.Tools(orderTools()...), mcptest.Protected(authorization, mcptest.Protection{}))
	model := parrot(t)
	folder := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	settings := write("support.yaml", "name: support\nmodel: {model: m}\nmcp_servers:\n  - {name: records, url: '"+
		server.URL()+"', oauth: {grant: authorization_code}}\n")
	write("secrets.yaml", `{"*": {"*": {tokens: a-key-of-some-length}}}`)
	deployed := write("runtime.yaml", "model: {base_url: '"+model.URL()+"'}\nsecrets: {file: secrets.yaml, token_key: tokens}\n"+
		"token_store: sqlite:tokens.db\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n")
	ann := mcptest.Person{Name: "ann"}
	errs := &fakeTerminal{pages: make(chan string, 10)}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		page, shown := <-errs.pages
		if !shown {
			return
		}
		callback, err := ann.Visit(t.Context(), page)
		if err != nil {
			t.Error(err)
			return
		}
		back := regexp.MustCompile(`redirect_uri=([^&]+)`).FindStringSubmatch(page)[1]
		back = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(back)
		response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(back + "?" + callback.Encode())
		if err != nil {
			t.Error(err)
			return
		}
		_ = response.Body.Close()
	}()
	var out bytes.Buffer
	code := runInteractive(&out, errs, "probe", server.URL(), "--spec", settings, "--config", deployed, "--json")
	if code != exitDone || !gjson.Get(out.String(), "ok").Bool() || gjson.Get(out.String(), "grant.state").String() != "valid" {
		t.Fatalf("the probe ended with %d: %s\n%s", code, out.String(), errs)
	}
	<-gone
	if !strings.Contains(errs.String(), authorization.Issuer()+" requests your authorization for "+server.URL()) ||
		!strings.Contains(errs.String(), server.URL()+" is authorized") {
		t.Errorf("stderr = %s", errs)
	}
	if strings.Contains(out.String(), "/authorize") {
		t.Errorf("the authorization URL is in the output: %s", out.String())
	}
	out.Reset()
	code = runInteractive(&out, errs, "run", settings, "--config", deployed, "--input", `call records__find_order {"order":7}`)
	if code != exitDone || !strings.Contains(out.String(), "a teapot") {
		t.Errorf("the run ended with %d: %s\n%s", code, out.String(), errs)
	}
	close(errs.pages)
	if asked := len(authorization.Requests(mcptest.AuthorizeEndpoint)); asked != 1 {
		t.Errorf("the page was shown %d times", asked)
	}
	for _, secret := range authorization.Secrets() {
		if strings.Contains(errs.String()+out.String(), secret) {
			t.Error("a secret is shown")
		}
	}
}

func TestConsent_TimesOut(t *testing.T) {
	authorization := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	server := mcptest.NewServer(t, mcptest.Protected(authorization, mcptest.Protection{}))
	folder := t.TempDir()
	settings, deployed := filepath.Join(folder, "support.yaml"), filepath.Join(folder, "runtime.yaml")
	for path, text := range map[string]string{
		settings: "name: support\nmodel: {model: m}\nmcp_servers:\n  - {name: records, url: '" + server.URL() + "', oauth: {grant: authorization_code}}\n",
		deployed: "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	errs := &fakeTerminal{pages: make(chan string, 10)}
	patience := 300 * time.Millisecond
	code := runInteractive(io.Discard, errs, "probe", server.URL(), "--spec", settings, "--config", deployed, "--consent-timeout", patience.String())
	if last := strings.TrimSpace(errs.String()[strings.LastIndex(strings.TrimSpace(errs.String()), "\n")+1:]); code != exitFailed ||
		!strings.HasPrefix(last, "runtime: authorization for server") || !strings.HasSuffix(last, "timed out; authorize again") {
		t.Errorf("the probe ended with %d: %s", code, errs)
	}
	if len(errs.pages) != 1 {
		t.Errorf("%d pages were shown", len(errs.pages))
	}
}
