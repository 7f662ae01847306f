package offer_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func TestResolve_NoticesAnotherReasonToLeaveOutAServer(t *testing.T) {
	var previous *offer.Offer
	for _, reason := range []error{ondemand.NoSecret("a", "key"), ondemand.NoLogin("a"), ondemand.Forbidden(errors.New("closed"))} {
		resolved, err := offer.Resolve(previous, []offer.Server{{Alias: "a", Unreachable: reason}}, nil, 1000)
		if err != nil || resolved == previous {
			t.Fatalf("%v: got the previous offer, or the error %v", reason, err)
		}
		previous = resolved
	}
}

func TestPrograms_CannotConnectAServer(t *testing.T) {
	definition := spec.Spec{MCPServers: []spec.Server{{Name: "a", OnDemand: true}}}
	servers := []offer.Server{{Alias: "a", Unreachable: ondemand.NoLogin("a")}, server("b", snapshot("1", "x"))}
	resolved, err := offer.Resolve(nil, servers, offer.AgentTools(definition), 1)
	if err != nil {
		t.Fatal(err)
	}
	resolved = resolved.WithPrograms(&spec.Spec{CodeExecution: &spec.CodeExecution{}}, nil)
	everything := func(string) narrow.Grant { return narrow.All() }
	if _, err := resolved.RouteModel("connect_server", `{"server":"a"}`, everything); err != nil {
		t.Errorf("the model cannot call the tool: %v", err)
	}
	_, err = resolved.RouteBinding("connect_server", `{"server":"a"}`, everything)
	if err == nil || slices.Contains(resolved.Bind(offer.Program{}, everything).Bindings, "connect_server") {
		t.Error("a program has the tool")
	}
	_, err = resolved.RouteBinding("list_tools", `{"server":"a"}`, everything)
	if err == nil || !strings.Contains(err.Error(), "not connected") {
		t.Errorf("listing the server's tools gives %v", err)
	}
}
