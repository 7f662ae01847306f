package mcpwire

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/redact"
)

func TestRPCFault_ShowsDataAndConsentURLWithoutToken(t *testing.T) {
	link := "https://example.com/consent?a=1&state=" + strings.Repeat("x", 3000)
	for want, sent := range map[string]ServerError{
		"Connect " + link:                          {Code: codeURLElicitationRequired, Data: []byte(`{"elicitations":[{"message":"Connect","url":"` + link + `"}]}`)},
		`bad (data: {"field": "id"})`:              {Code: codeInvalidParams, Message: "bad", Data: []byte(`{"field": "id"}`)},
		`["[redacted]","[redacted]","[redacted]"]`: {Code: 1, Data: []byte(`["se\/cret","\u0073e/cret","se%2Fcret"]`)},
	} {
		redactor{withCookies: redact.New("se/cret")}.serverError(&sent)
		if got := new(Options).rpcFault(&sent).Error(); !strings.Contains(got, want) {
			t.Errorf("error %q lacks %q", got, want)
		}
	}
}
