package config_test

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestParse_DefaultDenyAndTimeouts(t *testing.T) {
	got, err := config.Parse("c.yaml", []byte("tenants: {'*': {allow: {}, specs: [], models: []}}\ntimeouts: {connect: 1s, call: 1m, idle: 1h}"))
	if unlisted := got.Tenants["*"]; err != nil || unlisted.Allow == nil || unlisted.Specs == nil || unlisted.Models == nil {
		t.Errorf("empty lists must not become nil, which permits all: %#v, %v", unlisted, err)
	}
	if want := (config.Timeouts{Connect: time.Second, Call: time.Minute, Idle: time.Hour}); got.Timeouts != want {
		t.Errorf("Timeouts = %v", got.Timeouts)
	}
}

func TestParse_RejectsInvalidPolicyAndTimeouts(t *testing.T) {
	for text, want := range map[string]string{
		"tenants: {a: {specs: null}}":                       "must not be null",
		"tenants: {a: {specs: ['*x']}}":                     "the pattern",
		"tenants: {a: {credentials: {key: [example.com]}}}": "must begin with http",
		"tenants: {a: {models: [typo]}}":                    "unknown model endpoint",
		"tenants: {a: {model_credentials: {typo: key}}}":    "unknown model endpoint",
		"labels: {a: [run_code]}":                           "is built in",
		"rules: [{name: a, tools: [a.b], then: ask}]":       "must be a public name",
		"timeouts: {call: -1s}":                             "timeouts.call must be",
		"timeouts: {idle: 5ms}":                             "timeouts.idle must be",
	} {
		if _, err := config.Parse("c.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", text, err, want)
		}
	}
}

func TestParse_AcceptsNamesOfEveryKindOfTool(t *testing.T) {
	const names = "researcher, lookup_order, ask_user, client__locate, peer__ask"
	text := strings.ReplaceAll(`
approvals: {always: [NAMES], never: [NAMES]}
labels: {seen: [NAMES]}
rules: [{name: a, tools: [NAMES, run_code, list_tools, get_tool_info, call_tool, read_tool_output], then: ask}]
tenants: {acme: {rules: [{name: b, tools: [NAMES, run_code], then: deny}]}}`, "NAMES", names)
	if _, err := config.Parse("c.yaml", []byte(text)); err != nil {
		t.Error(err)
	}
}
