package terminal

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/journal"
)

func TestSuspension_DoesNotCallProgramsAndAgentsReadOnly(t *testing.T) {
	const definition = `{"name":"desk","model":"m","tools":["lookup"],"agents":[{"name":"clerk","description":"d",
		"spec":{"model":"m","agents":[{"name":"payer","description":"d","spec":{"model":"m"}}]}}]}`
	fromStart := NewTranscript(false, 200)
	fromStart.Lines(journal.Record{Entry: journal.RunStarted{Spec: "desk", Definition: []byte(definition)}})
	fromMiddle := NewTranscript(false, 200)
	for _, test := range []struct {
		transcript *Transcript
		wait       journal.Suspended
		want       string
	}{
		{fromStart, journal.Suspended{Name: "run_code"}, "(call c)"},
		{fromStart, journal.Suspended{Name: "clerk"}, "(call c)"},
		{fromStart, journal.Suspended{Name: "payer", Origin: journal.Origin{Agent: "clerk"}}, "(call c)"},
		{fromStart, journal.Suspended{Name: "lookup"}, "(read-only, call c)"},
		{fromMiddle, journal.Suspended{Name: "clerk"}, "(call c)"},
		{fromMiddle, journal.Suspended{Name: "shop__find", Server: "shop"}, "(read-only, call c)"},
	} {
		test.wait.Reason = journal.ReasonApproval
		test.wait.CallID = "c"
		test.wait.Class = "read-only"
		if got := test.transcript.suspension(test.wait)[0]; !strings.Contains(got, test.want) {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

func TestSuspension_DescribesALoginInOneSentence(t *testing.T) {
	const expired = `the token for server "shop" has expired`
	for because, want := range map[string][]string{
		oauthgrant.LoginRequired("shop"): {"waits    for the user to log in to the server shop"},
		expired:                          {"waits    for the user to log in to the server shop", "         " + expired},
	} {
		wait := journal.Suspended{Reason: journal.ReasonAuthorization, Server: "shop", Because: because}
		if got := NewTranscript(false, 200).suspension(wait); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
