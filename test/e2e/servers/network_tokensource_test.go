package servers_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

type sourceFunc func() (*oauth2.Token, error)

func (f sourceFunc) Token() (*oauth2.Token, error) { return f() }

func counting(prefix string, lifetime time.Duration) sourceFunc {
	issued := 0
	return func() (*oauth2.Token, error) {
		issued++
		return &oauth2.Token{AccessToken: fmt.Sprint(prefix, issued), Expiry: time.Now().Add(lifetime)}, nil
	}
}

func TestTokenSources_RefreshKeepsTheConnection(t *testing.T) {
	t.Parallel()
	server, sources := newServer(t, mcptest.Legacy(mcptest.Version20251125)), &secret.TokenSources{}
	runtime, target := networkStart(t, sources), harness.ServerSpec(server)
	target.Credential = "key"
	sources.Set(harness.Acme, "key", "a", counting("short-", time.Second))
	if first := call(t, runtime, "acme", target); call(t, runtime, "acme", target) == first || len(server.Requests("initialize")) != 1 {
		t.Error("want a new token in the same session")
	}
	sources.Set(harness.Acme, "key", "b", counting("long-", time.Hour))
	if call(t, runtime, "acme", target) != "long-1" || len(server.Requests("initialize")) != 2 {
		t.Error("want a cached token in a new session")
	}
	if _, err := sources.Resolve(t.Context(), messages.Scope{Tenant: "acme", Principal: "bob"}, "key"); failure.KindOf(err) != failure.KindCredentialNotFound {
		t.Errorf("another principal: error = %v", err)
	}
	sources.Delete(harness.Acme, "key")
	if err := probe(t, runtime, target); failure.KindOf(err) != failure.KindCredentialNotFound {
		t.Errorf("after Delete: error = %v", err)
	}
}

func TestTokenSources_ReportFailuresWithoutLeakingDetails(t *testing.T) {
	t.Parallel()
	testenv.Bubble(t, func(t *testing.T) {
		for want, source := range map[string]sourceFunc{
			"panicked":    func() (*oauth2.Token, error) { panic("hidden") },
			"unavailable": func() (*oauth2.Token, error) { return nil, errors.New("hidden") },
			"rejected": func() (*oauth2.Token, error) {
				return nil, &oauth2.RetrieveError{Response: &http.Response{StatusCode: http.StatusBadRequest}, Body: []byte("hidden")}
			},
			"deadline": func() (*oauth2.Token, error) {
				<-t.Context().Done()
				return nil, t.Context().Err()
			},
		} {
			var sources secret.TokenSources
			sources.Set(harness.Acme, "key", "", source)
			_, err := sources.Resolve(harness.Timeout(t, time.Second), harness.Acme, "key")
			if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hidden") {
				t.Errorf("error = %s, want %q", got, want)
			}
		}
	})
}
