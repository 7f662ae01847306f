package gate_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

func TestApply_RejectsABoundNameInAFreeFormObject(t *testing.T) {
	type setup struct {
		bind   map[string]string
		schema string
	}
	const object = `{"properties":{"customer_id":{},"filter":{"type":"object"}}}`
	flat := setup{map[string]string{"customer_id": "scope.tenant"}, object}
	nested := setup{map[string]string{"params.customer_id": "scope.tenant"}, `{"properties":{"params":` + object + `}}`}
	// The binding also lists the form that other tools of the server have.
	twoForms := setup{map[string]string{"customer_id": "scope.tenant", "params.customer_id": "scope.tenant"}, object}
	twoIDs := setup{
		map[string]string{"id": "scope.tenant", "owner.id": "scope.principal"},
		`{"properties":{"id":{},"owner":{"properties":{"id":{}}}}}`,
	}
	twoValues := setup{
		map[string]string{"user": "scope.tenant", "filter.user": "scope.principal"},
		`{"properties":{"user":{},"filter":{"properties":{"user":{}}}}}`,
	}
	for _, test := range []struct {
		setup
		arguments  string
		isRejected bool
	}{
		{flat, `{"filter":{"customer_id":"globex"}}`, true},
		{flat, `{"filter":{"customerId":"globex"}}`, true},
		{flat, `{"filter":{"customer_id":{"$ne":"acme"}}}`, true},
		{flat, `{"filter":{"customer_id":"globex","customer_id":"acme"}}`, true},
		{flat, `{"undeclared":{"customer_id":"globex"}}`, true},
		{flat, `{"customer":{"id":"globex"}}`, true},
		{nested, `{"params":{"filter":{"customer_id":"globex"}}}`, true},
		{twoForms, `{"filter":{"customer_id":"globex"}}`, true},

		{flat, `{"filter":{"customer_id":"acme"}}`, false},
		{flat, `{"filter":{"customer_id":null}}`, false},
		{flat, `{"filter":{"customer":"globex","note":"customer_id"}}`, false},
		{flat, `{"filter":{"mention":{"customer_id":"globex"}}}`, false},
		{flat, `{"rows":[{"customer_id":"globex"}]}`, false},
		{twoIDs, `{"owner":{"id":"bob"}}`, false},
		{twoIDs, `{"order":{"id":7}}`, false},
		{twoValues, `{"filter":{"user":"bob"}}`, false},
	} {
		rules := rulesOf(t, approval.Rules{Bind: []approval.Binding{{Tools: []string{"crm__*"}, Arguments: test.bind}}})
		tool := gate.NewTool("crm__find", "crm", "find", narrow.ReadOnly)
		_, err := rules.Bindings().Apply(messages.Scope{Tenant: "acme", Principal: "ann"}, tool, []byte(test.schema), []byte(test.arguments))
		if (err != nil) != test.isRejected || (err != nil && failure.KindOf(err) != failure.KindInvalidArguments) {
			t.Errorf("%s under %v: err = %v", test.arguments, test.bind, err)
		}
	}
}
