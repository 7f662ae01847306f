package cloud

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/secret"
)

func TestSource_DenyHostsExemptsOnlyMachineLocalServices(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	out, err := egress.New(egress.Options{Policy: egress.Policy{DenyHosts: []string{"127.0.0.1"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	fetch := func(url string) error {
		s := &source{out: out, logger: zap.NewNop(), platform: Platform{Fetch: func(ctx context.Context, client *http.Client) (*Credential, error) {
			request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
			response, err := client.Do(request)
			if err != nil {
				return nil, err
			}
			return Bearer("token", time.Time{}, nil), response.Body.Close()
		}}}
		_, err := s.fetch(t.Context())
		return err
	}
	if err := fetch(server.URL); err != nil {
		t.Errorf("local service: %v", err)
	}
	err = fetch(strings.Replace(server.URL, "http:", "https:", 1))
	if err == nil || !strings.Contains(err.Error(), "deny_hosts") || errors.Is(err, secret.ErrUnavailable) {
		t.Errorf("token service: %v", err)
	}
}

func TestWithoutSecrets_RemovesQuotedOutput(t *testing.T) {
	for _, text := range []string{`bad output: {"SecretAccessKey":"wJalr"}`, "bad output: key=wJalrXUtnFEMI/K7MDENG+bPxRfiCY"} {
		if got := withoutSecrets(text); strings.Contains(got, "wJalr") || !strings.HasPrefix(got, "bad output: ") {
			t.Errorf("withoutSecrets(%q) = %q", text, got)
		}
	}
}
