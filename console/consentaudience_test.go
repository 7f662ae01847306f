package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/mcptest"
)

// The login succeeds, but the server rejects its tokens. The console must not simply ask for another login.
func TestAuthorization_NamesTheAudienceIfTheServerRejectsTheToken(t *testing.T) {
	s := newFixture(t)
	for _, method := range []string{"server/discover", "initialize"} {
		s.crm.On(method, mcptest.Unauthorized(`Bearer error="invalid_token"`))
	}
	s.signIn("ann", drive.Look{}).Do(`
		await page.getByRole("link", { name: "Servers" }).click();
		await page.getByRole("button", { name: "Authorize crm" }).click();
		await page.getByText(/crm is authorized, but the connection test failed: server "crm" rejects the tokens .* audience/).waitFor();
	`, nil, nil)
}
