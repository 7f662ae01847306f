package run

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// With useBind, the tools of all servers have the bound argument customer, for which models and programs often send another
// customer's ID. With faultRebind, the operator changes or removes the binding or the tenant's value at any moment.
var (
	useBind     = feature("bind")
	faultRebind = fault("changed binding")
)

// simBinding is one state of the operator's configuration. customer is the value that it sets, or "" if it sets none.
type simBinding struct {
	customer string
	// lacksValue means that the binding reads a value which the tenant does not have.
	lacksValue bool
	rules      gate.Rules
}

var (
	noBinding   = simBinding{rules: gate.Rules{Process: &gate.Settings{}}}
	fromValue   = bindCustomer("tenant.customer")
	simBindings = []simBinding{
		{customer: "t", rules: gate.Rules{Process: bindCustomer("scope.tenant")}},
		{customer: "t2", rules: gate.Rules{Process: fromValue, TenantValues: customerValue("t2")}},
		{customer: "t3", rules: gate.Rules{Process: fromValue, TenantValues: customerValue("t3")}},
		{lacksValue: true, rules: gate.Rules{Process: fromValue}},
		noBinding,
	}
)

func bindCustomer(expression string) *gate.Settings {
	settings, err := gate.Compile(approval.Rules{Bind: []approval.Binding{
		{Tools: []string{"a__*", "b__*", "c__*", "d__*"}, Arguments: map[string]string{"customer": expression}},
	}})
	must(err)
	return settings
}

func customerValue(customer string) *gate.Values {
	values, problems := gate.CompileValues("$", map[string]any{"customer": customer})
	must(gate.FirstError(problems))
	return values
}

// simBind is the simulation's state for bound arguments.
type simBind struct {
	// current is an index of simBindings.
	current    int
	hasChanged bool
	// hasLackedValue means that the tenant has lacked the bound value at some time.
	hasLackedValue bool
}

func (s *simulation) binding() simBinding {
	if !s.has[useBind] {
		return noBinding
	}
	return simBindings[s.bind.current]
}

// maybeRebind plays the operator, between two events.
func (s *simulation) maybeRebind() {
	if s.has[useBind] && s.sometimes(faultRebind, 40) {
		s.bind.current = s.rng.IntN(len(simBindings))
		s.bind.hasChanged = true
		s.bind.hasLackedValue = s.bind.hasLackedValue || s.binding().lacksValue
		s.log("the operator binds the customer %q (value is missing: %t)", s.binding().customer, s.binding().lacksValue)
	}
}

// wasRefusedForMissingValue reports whether a call was refused because its bound argument could not be filled in. The turn's
// offer decides that, so the operator may have supplied the value since.
func (s *simulation) wasRefusedForMissingValue(finished journal.ToolCallFinished) bool {
	return s.bind.hasLackedValue && strings.Contains(finished.Result, "you are not permitted to use it")
}

// declareCustomer adds the argument customer to a server's tools.
func (s *simulation) declareCustomer(tools []*messages.Tool) {
	for i := 0; i < len(tools) && s.has[useBind]; i++ {
		tools[i].InputSchema = bytes.Replace(tools[i].InputSchema, []byte(`"on":`), []byte(`"customer":{"type":"string"},"on":`), 1)
	}
}

// withForeignCustomer adds another customer's ID to about half of the calls. A replayed program must make the same choice,
// so that depends only on the arguments.
func (s *simulation) withForeignCustomer(arguments string) string {
	key := rawjson.Text([]byte(arguments), "k")
	if !s.has[useBind] || key == "" || key[len(key)-1]%2 == 0 {
		return arguments
	}
	return `{"customer":"foreign",` + arguments[1:]
}

// withoutCustomer returns the arguments that identify a write under every binding.
func withoutCustomer(arguments string) string {
	customer := rawjson.Member([]byte(arguments), "customer")
	return strings.Replace(arguments, fmt.Sprintf(`"customer":%s,`, customer), "", 1)
}

// approveEdit records that the user has approved an edit which omits the customer. The binding that their wait has shown
// then applies, or none if the operator has removed it since.
func (s *simulation) approveEdit(edit string, shown []byte) {
	if customer := rawjson.Member(shown, "customer"); customer != nil {
		s.approved[fmt.Sprintf(`{"customer":%s,%s`, customer, edit[1:])] = true
	}
}

func (a *simActor) checkBound(e sendCall) {
	want := a.binding().customer
	if e.task != nil || e.target.GetServer() == "peer" {
		return
	}
	if a.binding().lacksValue {
		violate("a call was sent although the tenant lacks its value", "%s %s %s", a.id, e.callID, e.arguments)
	}
	if want != "" && (rawjson.Text(e.arguments, "customer") != want || bytes.Contains(e.arguments, []byte("foreign"))) {
		violate("a call was sent without the bound value", "%s %s %s", a.id, e.callID, e.arguments)
	}
}

func (s *simulation) checkBoundIsHidden(request model.Request) {
	for _, tool := range request.Tools {
		if !s.bind.hasChanged && bytes.Contains(tool.InputSchema, []byte(`"customer"`)) {
			violate("a model was shown a bound argument", "%s", tool.Name)
		}
	}
}
