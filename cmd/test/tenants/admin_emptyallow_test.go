package tenants_test

import (
	"strings"
	"testing"
)

func TestPublication_WarnsOfAnEmptyAllow(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	const definition = `{"name": "orders", "model": "m", "mcp_servers": [{"name": "shop", "url": "https://shop.example.com/mcp", "allow": []}]}`
	for request, status := range map[string]int{"POST /v1/specs/orders/check?tenant=acme": 200, "PUT /v1/specs/orders?tenant=acme": 201} {
		if got := n.want(status, "root", request, definition); !strings.Contains(got.Get("warnings.0").Str, "permits all tools of the server shop") {
			t.Errorf("%s: got %s, want a warning", request, got)
		}
	}
}
