//testenv:gate This package costs more to link than to run.

package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestEachUserLogsInOnce(t *testing.T) {
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	server := mcptest.NewServer(t, mcptest.Protected(issuer, mcptest.Protection{}), mcptest.Tools(mcptest.Tool{Name: "inbox"}))
	var logins atomic.Int32
	browser := func(_ psych.Authorization, loginURL string) error {
		logins.Add(1)
		go http.Get(loginURL) // the test's issuer consents immediately and redirects back
		return nil
	}
	var out strings.Builder
	err := listTools(t.Context(), &out, server.URL(), []string{"u1", "u2", "u1"}, browser)
	if err != nil || out.String() != "u1 app__inbox\nu2 app__inbox\nu1 app__inbox\n" || logins.Load() != 2 {
		t.Errorf("after %d logins, printed %q: %v", logins.Load(), out.String(), err)
	}
}
