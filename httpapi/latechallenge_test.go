package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestAuthorize_ReturnsURLWhenToolListNeedsNoToken(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	for method, result := range map[string]string{
		"server/discover": `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`,
		"tools/list":      `{"resultType":"complete","tools":[]}`,
	} {
		s.crm.On(method, mcptest.JSON(`{"jsonrpc":"2.0","id":$ID,"result":`+result+`}`))
	}
	if got := s.do("ann", "POST", "/v1/specs/sales/servers/crm/probe", nil); !got.Get("ok").Bool() || got.Get("grant.state").String() != "needs-authorization" {
		t.Fatalf("probe: %s", got.Raw)
	}
	started := s.do("ann", "POST", authorize, object{})
	callback, err := mcptest.Person{Name: "ann"}.Visit(t.Context(), started.Get("page").String())
	if err != nil {
		t.Fatalf("%s: %v", started.Raw, err)
	}
	s.do("ann", "POST", authorized, object{"proof": started.Get("proof").String(), "query": callback.Encode()})
	if got := s.do("ann", "POST", authorize, object{}); got.status != http.StatusOK || got.Get("page").String() != "" {
		t.Errorf("authorize with a grant: %d %s", got.status, got.Raw)
	}
}
