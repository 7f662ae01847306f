package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestInTurn_ValidatesOneDocumentPerTenant(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a, started, finish := &API{validating: newValidationSlots()}, make(chan string, 101), make(chan struct{})
		validate := oneAtATime(func(_ *API, r request) (response, error) {
			started <- r.caller.Scope.Tenant
			<-finish
			return response{}, nil
		})
		put := func(tenant string) {
			r := request{Request: httptest.NewRequest(http.MethodPut, "/", nil), caller: access.Caller{Scope: messages.Scope{Tenant: tenant}}}
			r.controller = http.NewResponseController(httptest.NewRecorder())
			if _, err := validate(a, r); err != nil {
				t.Error(err)
			}
		}
		for range 100 {
			go put("noisy")
		}
		synctest.Wait()
		go put("quiet")
		if synctest.Wait(); len(started) != 2 {
			t.Errorf("%d validations are running, want one of each tenant", len(started))
		}
		close(finish)
		if synctest.Wait(); len(started) != 101 {
			t.Errorf("%d validations ran, want all 101", len(started))
		}
	})
}
