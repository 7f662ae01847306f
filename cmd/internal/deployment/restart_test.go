package deployment

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestChangesNeedingRestart(t *testing.T) {
	const (
		model = "model: {base_url: 'https://a.example.com'"
		http  = "http: {listen: '127.0.0.1:1', tokens: t"
		price = ", prices: {m: {input: 1, output: 1}}"
		fast  = "models: {fast: {api: openai"
	)
	for _, test := range []struct{ before, after, want string }{
		{"specs: a\n" + model + "}", "specs: b\nmodel: {base_url: 'https://b.example.com'}", "model.base_url specs"},
		{"store: 'postgres://ann:one@db/psych'", "store: 'postgres://ann:two@db/psych'", "store"},
		{"{}", "store: 'memory:'", "store"},
		{"{}", "{trust_annotations: true, currency: EUR, serve: {runs: 5}}", "currency serve.runs trust_annotations"},
		{"{}", "approvals: {expire_after: 1h, never: [a], by_other: true}", "approvals.expire_after"},
		{"{}", "egress: {allow_http: true, proxy: 'http://proxy:1', ca_file: ca.pem}", "egress.ca_file egress.proxy"},
		{"egress: {proxy: 'http://proxy:1'}", "egress: {proxy: 'http://proxy:1', no_proxy: [example.com]}", "egress.no_proxy"},
		{"egress: {proxy: 'http://proxy:1', no_proxy: ['a.test, b.test']}", "egress: {proxy: 'http://proxy:1', no_proxy: [a.test, b.test]}", ""},
		{"{}", "egress: {allow_cidrs: [10.0.0.0/8], allow_http: true, allow_hosts: [a.test], deny_hosts: [b.test]}", ""},
		{"{}", http + "}", "http"},
		{http + "}", http + ", rate: 5}", "http.rate"},
		{fast + "}}", fast + ", credential: key}, slow: {api: openai}}", "models.fast.credential models.slow"},
		{"{}", "models: {a.prices: {api: openai}}", "models.a.prices"},
		{"launchers: {a: {command: [/bin/a]}}", "launchers: {a: {command: [/bin/b]}}", "launchers.a.command"},
		{"{}", "authorization: {'https://mcp.example.com/?key=secret': {assume_s256: true}}", "authorization"},

		{model + "}\n" + fast + "}}", model + price + "}\n" + fast + price + "}}", ""},
		{"{}", "{tenants: {acme: {specs: [a]}}, retention: {runs: 30d}, labels: {private: [a]}, trusted_tools: [a], pins: p.yaml}", ""},
		{"telemetry: {otlp: 'http://127.0.0.1:1'}", "telemetry: {otlp: 'http://127.0.0.1:1', content: {tenants: [a]}}", ""},
		{"{}", "{serve: {drain: 30s}, models: {}, default_scope: acme} # only defaults, and a setting of other commands", ""},
	} {
		parse := func(text string) config.Config {
			parsed, err := config.Parse("runtime.yaml", []byte(text))
			if err != nil {
				t.Error(err)
			}
			return parsed
		}
		if got := strings.Join(changesNeedingRestart(parse(test.before), parse(test.after)), " "); got != test.want {
			t.Errorf("from %q to %q: got %q, want %q", test.before, test.after, got, test.want)
		}
	}
}
