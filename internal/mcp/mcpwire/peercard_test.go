package mcpwire_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/messages"
)

func TestConnect_AdvisesOnlyTheOperatorOfACardWithAnotherOrigin(t *testing.T) {
	other := nettest.NewServer(t, http.NotFoundHandler())
	t.Cleanup(other.Close)
	server := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"url":"`+other.URL+`/api"}`)
	}))
	t.Cleanup(server.Close)
	o := options(t, server.URL)
	o.Transport = messages.TransportA2A
	_, err := mcpwire.Connect(t.Context(), o, "")
	if err == nil {
		t.Fatal("the card was accepted")
	}
	forModel := messages.FailureOf(err).GetModelMessage()
	if !strings.HasSuffix(forModel, "which is not the peer's origin") || err.Error() != forModel+"; correct the card or the peer's url" {
		t.Errorf("the operator reads %q, and a model %q", err, forModel)
	}
}
