package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/telemetry"
)

func TestMetrics_RequireOperator(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		watching, err := telemetry.New(telemetry.Options{})
		if err != nil {
			t.Fatal(err)
		}
		o.Metrics = watching.Handler(o.Runtime)
	})
	for who, status := range map[string]int{"ann": http.StatusForbidden, "cho": http.StatusForbidden, "": http.StatusUnauthorized, "root": http.StatusOK} {
		got := s.do(who, "GET", "/metrics", nil)
		kind := got.header.Get("Content-Type")
		if got.status != status || strings.HasPrefix(kind, "text/plain; version=0.0.4") != (status == http.StatusOK) {
			t.Errorf("%q got %d, %s", who, got.status, kind)
		}
	}
}
