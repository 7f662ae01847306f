package config_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestParse_RejectsAProtectionThatIsEmpty(t *testing.T) {
	t.Setenv("UNFILLED", "")
	const oidc = "http:\n  listen: 127.0.0.1:80\n  oidc:\n    issuer: https://id.example\n    audiences: [a]\n"
	for _, test := range []struct {
		// document ends with the key.
		document, field string
		isText          bool
	}{
		{"secrets:\n  content_key:", "secrets.content_key", true},
		{"secrets:\n  token_key:", "secrets.token_key", true},
		{"pins:", "pins", true},
		{"egress:\n  allow_hosts:", "egress.allow_hosts", false},
		{"audit:", "audit", false},
		{oidc + "    require:", "http.oidc.require", false},
		{"approvals:\n  by_other:", "approvals.by_other", false},
		{"tenants:\n  acme:\n    approvals:\n      by_other:", "tenants.acme.approvals.by_other", false},
		{"tenants:\n  acme:\n    delete_runs:", "tenants.acme.delete_runs", true},
		{"rules:\n- name: r\n  then: allow\n  when:", "rules[0].when", true},
		{"tenants:\n  acme:\n    rules:\n    - name: r\n      then: allow\n      when:", "tenants.acme.rules[0].when", true},
		{"rules:\n- name: r\n  then: deny\n  total:\n    max: 1\n    per: user\n    period: day\n    of:", "rules[0].total.of", true},
	} {
		values := []string{"", " null", " ~"}
		if test.isText {
			values = append(values, ` ""`, " ${UNFILLED}")
		}
		for _, value := range values {
			if _, err := config.Parse("f", []byte(test.document+value+"\n")); err == nil || !strings.Contains(err.Error(), test.field) {
				t.Errorf("%s%s: got %v", test.document, value, err)
			}
		}
	}
}

func TestParse_AcceptsAnEmptyValueThatTurnsNothingOff(t *testing.T) {
	for _, document := range []string{
		"secrets:\n",
		"secrets: {file: '', identity_key: ''}",
		"approvals: {by_other: false, always: []}",
		"egress: {proxy: ''}",
		"rules: [{name: r, then: deny, when: ''}, {name: s, then: allow, tools: [a__b]}]",
		"tenants: {acme: {approvals: {by_other: false}}}",
	} {
		if _, err := config.Parse("f", []byte(document)); err != nil {
			t.Errorf("%s: %v", document, err)
		}
	}
}

// Removing the key would permit every agent or tool.
func TestParse_AdvisesAnEmptyListAfterItsLastEntryIsDeleted(t *testing.T) {
	for document, want := range map[string]string{
		"tenants:\n  acme:\n    specs:\n":             "write []",
		"tenants:\n  acme:\n    specs: null\n":        "write []",
		"tenants:\n  acme:\n    allow:\n":             "write {}",
		"tenants:\n  acme:\n    allow:\n      crm:\n": "write []",
	} {
		if _, err := config.Parse("f", []byte(document)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "remove") {
			t.Errorf("%q: got %v", document, err)
		}
	}
}
