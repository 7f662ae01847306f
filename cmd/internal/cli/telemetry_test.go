package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestServe_ExportsMetricsAndTraces(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	sent := make(chan string, 100)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sent <- string(body)
	}))
	t.Cleanup(collector.Close)
	h := newKillFixture(t)
	directory := h.directory(t, "sqlite:runs.db")
	digest := sha256.Sum256([]byte("opensesame"))
	for name, text := range map[string]string{
		"tokens.yaml": "- {sha256: " + hex.EncodeToString(digest[:]) + ", tenant: platform, principal: prometheus, roles: [operator]}\n",
		"runtime.yaml": "http: {listen: '127.0.0.1:0', tokens: tokens.yaml}\ntelemetry: {otlp: '" + collector.URL + "', content: {tenants: ['*']}}\n" +
			"rules: [{name: after-unknown, then: allow}] # the model continues after the killed write\n" +
			"approvals: {selectors: []}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n" +
			"store: 'sqlite:runs.db'\nmodel: {api: openai, base_url: '" + h.model.URL() + "'}\n",
	} {
		if err := os.WriteFile(directory+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	h.startAndKill(t, directory, "a", 3)
	served := startServe(t, directory)
	scrape, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+served.address+"/metrics", nil)
	scrape.Header.Set("Authorization", "Bearer opensesame")
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		response, err := http.DefaultClient.Do(scrape)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if strings.Contains(string(text), `psych_runs_finished_total{state="completed"} 1`) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the run does not end: %d %s", response.StatusCode, text)
		}
	}
	for trace := ""; !strings.Contains(trace, "invoke_agent agent") || !strings.Contains(trace, "execute_tool desk__write") ||
		!strings.Contains(trace, "gen_ai.tool.call.arguments"); {
		select {
		case batch := <-sent:
			trace += batch
		case <-time.After(time.Minute):
			t.Fatalf("the trace is %q", trace)
		}
	}
	if err := served.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	for range served.stderr { // read until the process exits
	}
	if err := served.Wait(); err != nil {
		t.Error(err)
	}
}
