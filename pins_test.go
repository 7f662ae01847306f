package psych_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestListPins_WritesAFileThatPinsTheServers(t *testing.T) {
	runtime, err := psych.New(psych.Options{
		MCP:    &psych.MCP{},
		Egress: egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	})
	testfail.On(t, err)
	defer runtime.Close(t.Context())
	scope := psych.Scope{Tenant: "acme"}
	agentOf := func(server *mcptest.Server) psych.Version {
		agent, err := psych.ParseSpec("a.yaml", fmt.Appendf(nil, "{name: a, model: m, mcp_servers: [{name: s, url: %q}]}", server.URL()))
		testfail.On(t, err)
		return agent
	}
	list := func(server *mcptest.Server) psych.Pins {
		pins, err := runtime.ListPins(t.Context(), scope, agentOf(server))
		testfail.On(t, err)
		return pins
	}
	encode := func(pins psych.Pins) string {
		data, err := pins.Encode()
		testfail.On(t, err)
		return string(data)
	}
	shop := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find_order"}))
	wiki := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "read_page"}))
	pins, err := psych.ParsePins("pins.yaml", []byte(encode(psych.Pins{}.Replace(list(shop)).Replace(list(wiki)))))
	testfail.On(t, err)
	testfail.On(t, runtime.SetPins(pins))

	// The runtime withholds the new tool, but must list it for the next review.
	shop.SetTools(mcptest.Tool{Name: "wipe_orders"})
	changed := list(shop)
	changes, err := runtime.PinChanges(t.Context(), scope, agentOf(shop))
	if err != nil || len(changes) != 2 {
		t.Errorf("want a removed and a new tool, got %+v, %v", changes, err)
	}
	for name, test := range map[string]struct {
		pins psych.Pins
		want string
	}{
		"the zero value":       {psych.Pins{}, ""},
		"Replace with nothing": {pins.Replace(psych.Pins{}), "find_order read_page"},
		"Replace":              {pins.Replace(changed), "read_page wipe_orders"},
		"Add":                  {pins.Add(changed), "find_order read_page wipe_orders"},
	} {
		for _, tool := range []string{"find_order", "read_page", "wipe_orders"} {
			if file := encode(test.pins); strings.Contains(file, tool) != strings.Contains(test.want, tool) {
				t.Errorf("%s: want the tools %q in:\n%s", name, test.want, file)
			}
		}
	}

	wiki.Stop()
	if _, err := runtime.ListPins(t.Context(), scope, agentOf(wiki)); err == nil {
		t.Error("a server that is down was pinned")
	}
}
