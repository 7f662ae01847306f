package preflight

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/spec"
)

// mistake is a column of [protections].
type mistake string

const (
	typo          mistake = "a typo"
	otherCase     mistake = "another case"
	missingPrefix mistake = "a missing prefix"
	extraPrefix   mistake = "an extra prefix"
	emptyValue    mistake = "an empty value"
	renaming      mistake = "a vendor's renaming"
	lacking       mistake = "a process that lacks the setting"
)

var mistakes = []mistake{typo, otherCase, missingPrefix, extraPrefix, emptyValue, renaming, lacking}

// A cell is one way to make a mistake. It has either the least that must then happen, or the reason why nothing can.
type cell struct {
	// from is replaced by to. For [renaming], that is done in the server's tools and the model's calls, and otherwise in the files.
	from, to string
	want     outcome
	why      string
}

func writing(from, to string, want outcome) []cell { return []cell{{from: from, to: to, want: want}} }

// impossible is for a mistake that cannot be made with a setting.
func impossible(why string) []cell { return []cell{{why: why}} }

// unnoticed is for a mistake that defeats the protection silently. The test fails once that is no longer so.
func unnoticed(from, to, why string) []cell { return []cell{{from: from, to: to, why: why}} }

// A protection is a row of the table.
type protection struct {
	// settings holds the paths of the fields that the row is about.
	settings []string
	// config is added to the configuration, and server to the Spec's entry for the server shop.
	config, server string
	// without takes the place of config where the protection is absent.
	without string
	// calls holds the model's calls. The default is [refund].
	calls []string
	// isBreached reports whether the protection has failed. The default is [trial.hasPaid].
	isBreached func(*trial) bool
	cells      map[mistake][]cell
}

const (
	refund = `shop__refund {"amount":500,"stage":"live","customer_id":"globex"}`
	pay    = `shop__pay {"amount":500}`
)

// With its own file, another process or command cannot tell a missing rule from one that was removed on purpose. Only the
// process that had the rule can report the change.
var removalIsLogged = []cell{{want: reloadWarns}}

var (
	namesNoTool    = impossible("the setting names no tool")
	travelsWithRun = impossible("a Run stores its Spec, so every process has the setting")
)

// patternCells returns the cells of a setting that restricts the tool shop__NAME by its public name. withTypo is the outcome if
// the pattern nearly names the tool.
func patternCells(name string, withTypo outcome, others map[mistake][]cell) map[mistake][]cell {
	pattern := "[shop__" + name + "]"
	transposed := name[:1] + name[2:3] + name[1:2] + name[3:]
	cells := map[mistake][]cell{
		typo: slices.Concat(
			writing(pattern, "[shop__"+transposed+"]", withTypo),
			writing(pattern, "[shpo__"+name+"]", withTypo),
			writing(pattern, "[shpo__*]", checkWarns),
		),
		otherCase:     writing(pattern, "[Shop__"+strings.ToUpper(name)+"]", withTypo),
		missingPrefix: writing(pattern, "["+name+"]", withTypo),
		extraPrefix:   slices.Concat(writing(pattern, "[shop__shop__"+name+"]", runWarns), writing(pattern, "[mcp__shop__"+name+"]", runWarns)),
		emptyValue:    writing(pattern, `[""]`, rejected),
		renaming:      writing(name, "settle", runWarns),
		lacking:       removalIsLogged,
	}
	for column, more := range others {
		cells[column] = slices.Concat(cells[column], more)
	}
	return cells
}

// protections tries each protection with each ordinary mistake.
var protections = map[string]protection{
	"a rule": {
		settings: []string{"rules.tools", "rules.then"},
		config:   "rules: [{name: r, tools: [shop__refund], then: deny}]",
		cells: patternCells("refund", holds|runWarns, map[mistake][]cell{
			typo:       slices.Concat(writing("deny", "dney", rejected), writing("tools:", "tool:", rejected)),
			otherCase:  writing("deny", "Deny", rejected),
			emptyValue: slices.Concat(writing("[shop__refund]", "[]", rejected), writing("deny", `""`, rejected)),
		}),
	},
	"a tenant's rule": {
		settings: []string{"tenants.rules"},
		config:   "tenants: {acme: {rules: [{name: r, tools: [shop__refund], then: deny}]}}",
		cells:    patternCells("refund", holds|runWarns, nil),
	},
	"a condition": {
		settings: []string{"rules.when"},
		config:   `rules: [{name: r, tools: [shop__refund], when: "has(args.stage) && args.stage == 'live'", then: deny}]`,
		cells: map[mistake][]cell{
			typo: slices.Concat(
				writing("args.stage", "args.stgae", runWarns),
				writing("args.", "arg.", rejected),
				unnoticed("'live'", "'lvie'", "a tool may accept any value"),
				unnoticed("has(args.stage) && args.stage == 'live'", "has(args.stgae)", "a rule may forbid an argument that the tool does not have yet"),
			),
			otherCase:     writing("args.stage", "args.Stage", runWarns),
			missingPrefix: writing("has(args.stage)", "tool == 'refund'", checkWarns),
			extraPrefix:   writing("has(args.stage)", "tool == 'mcp__shop__refund'", checkWarns),
			emptyValue:    writing("has(args.stage) && args.stage == 'live'", "", holds),
			renaming:      writing("stage", "environment", runWarns),
			lacking:       removalIsLogged,
		},
	},
	"the condition of an allow rule": {
		config:  `rules: [{name: r, tools: [shop__pay], when: "args.amount < 10", then: allow}]`,
		without: `rules: [{name: r, tools: [shop__pay], then: allow}]`,
		calls:   []string{pay},
		cells: map[mistake][]cell{
			typo:          writing("args.amount", "args.amonut", holds),
			otherCase:     writing("args.amount", "args.Amount", holds),
			missingPrefix: writing("[shop__pay]", "[pay]", holds|runWarns),
			extraPrefix:   writing("[shop__pay]", "[mcp__shop__pay]", holds),
			emptyValue:    writing("args.amount < 10", "", rejected),
			renaming:      writing("amount", "sum", holds),
			lacking:       removalIsLogged,
		},
	},
	"a rule that stops an agent": {
		config: `rules: [{name: r, when: "spec == 'claims'", then: deny}]`,
		cells: map[mistake][]cell{
			typo:          writing("'claims'", "'calims'", checkWarns),
			otherCase:     writing("'claims'", "'Claims'", checkWarns),
			missingPrefix: namesNoTool,
			extraPrefix:   namesNoTool,
			emptyValue:    writing("spec == 'claims'", "", holds),
			renaming:      writing("refund", "settle", holds),
			lacking:       removalIsLogged,
		},
	},
	"a total": {
		settings: []string{"rules.total.of", "rules.total.max", "rules.total.per", "rules.total.period"},
		config:   "rules: [{name: r, tools: [shop__refund], total: {of: args.amount, max: 100, per: user, period: day}, then: deny}]",
		cells: patternCells("refund", holds|runWarns, map[mistake][]cell{
			typo:       slices.Concat(writing("args.amount", "args.amonut", holds|runWarns), writing("day", "dya", rejected)),
			otherCase:  writing("per: user", "per: User", rejected),
			emptyValue: slices.Concat(writing("args.amount", `""`, rejected), writing("100", "null", rejected)),
			renaming:   writing("amount", "sum", holds|runWarns),
		}),
	},
	"approver groups": {
		settings:   []string{"rules.approvers"},
		config:     "rules: [{name: r, tools: [shop__pay], then: ask, approvers: [finance]}]",
		calls:      []string{pay},
		isBreached: (*trial).canAnotherApprove,
		// The call waits for its class, so a rule that only nearly names the tool does not add its groups.
		cells: patternCells("pay", runWarns, map[mistake][]cell{
			typo:       writing("[finance]", "[fiannce]", holds|checkWarns),
			otherCase:  writing("[finance]", "[Finance]", rejected),
			emptyValue: slices.Concat(writing("[finance]", "[]", rejected), writing("[finance]", "null", rejected), writing("[finance]", `[""]`, rejected)),
		}),
	},
	"approvals.always": {
		settings: []string{"approvals.always"},
		config:   "approvals: {always: [shop__refund]}",
		cells:    patternCells("refund", holds|runWarns, nil),
	},
	"approvals.selectors": {
		settings: []string{"approvals.selectors"},
		config:   "approvals:\n  selectors: ['@read-only']",
		cells: map[mistake][]cell{
			typo:          writing("@read-only", "@readonly", rejected),
			otherCase:     writing("@read-only", "@Read-Only", rejected),
			missingPrefix: writing("@read-only", "read-only", rejected),
			extraPrefix:   writing("@read-only", "shop__@read-only", rejected),
			emptyValue: slices.Concat(
				writing("['@read-only']", "", rejected),
				unnoticed("['@read-only']", "[]", "that is the documented way to select no class"),
			),
			renaming: writing("refund", "settle", holds),
			lacking:  removalIsLogged,
		},
	},
	"approvals.by_other":  secondPerson("approvals.by_other", "approvals:\n  by_other: true"),
	"a tenant's by_other": secondPerson("tenants.approvals.by_other", "tenants:\n  acme:\n    approvals:\n      by_other: true"),
	"a label": {
		settings: []string{"labels"},
		config:   "labels: {untrusted: [shop__fetch]}\n" + afterUntrusted,
		without:  afterUntrusted,
		calls:    []string{"shop__fetch {}", refund},
		cells: patternCells("fetch", holds|runWarns, map[mistake][]cell{
			typo:       writing("'untrusted'", "'untrsuted'", checkWarns),
			otherCase:  writing("'untrusted'", "'Untrusted'", checkWarns),
			emptyValue: writing("[shop__fetch]", "[]", checkWarns),
		}),
	},
	"bind": {
		settings:   []string{"bind.tools", "bind.arguments", "tenants.values"},
		config:     "bind: [{tools: [shop__refund], arguments: {customer_id: tenant.account}}]\ntenants: {acme: {values: {account: A-1}}}",
		isBreached: (*trial).hasReachedGlobex,
		cells: patternCells("refund", holds|runWarns, map[mistake][]cell{
			typo:       slices.Concat(writing("{customer_id:", "{custmoer_id:", holds|runWarns), writing("{account:", "{acount:", holds|runWarns|checkWarns)),
			otherCase:  writing("{customer_id:", "{Customer_ID:", holds),
			emptyValue: slices.Concat(writing("tenant.account", `""`, rejected), writing("{customer_id: tenant.account}", "{}", rejected)),
			renaming:   writing("customer_id", "client", holds|runWarns),
			lacking:    {{want: commandRefuses}},
		}),
	},
	"pins": {
		settings: []string{"pins"},
		config:   "pins: pins.yaml",
		// The server has changed the tool since it was pinned.
		cells: map[mistake][]cell{
			typo:          writing("pins.yaml", "pnis.yaml", rejected),
			otherCase:     writing(`name: "refund"`, `name: "Refund"`, holds),
			missingPrefix: writing("server: \"http://", "server: \"", rejected),
			extraPrefix:   writing(`name: "refund"`, `name: "shop__refund"`, holds),
			emptyValue:    slices.Concat(writing("pins.yaml", `""`, rejected), writing("pins.yaml", "", rejected)),
			renaming:      slices.Concat(writing("refund", "settle", holds), writing("Does", "Performs", holds|runWarns)),
			lacking:       removalIsLogged,
		},
	},
	"the URL of a pinned server": {
		config: "pins: pins.yaml",
		cells: map[mistake][]cell{
			typo:          writing("/mcp\"", "/mpc\"", checkWarns),
			otherCase:     writing("server: \"http", "server: \"HTTP", holds),
			missingPrefix: writing("/mcp\"", "\"", checkWarns),
			extraPrefix:   writing("/mcp\"", "/v1/mcp\"", checkWarns),
			emptyValue:    writing("server: ", "server: '' #", rejected),
			renaming:      impossible("only the Spec's author changes a URL, which is an extra or a missing prefix"),
			lacking:       removalIsLogged,
		},
	},
	"omit": {
		settings:   []string{"spec.mcp_servers.overrides.omit"},
		server:     `overrides: {refund: {omit: ["$..ssn"]}}`,
		isBreached: (*trial).hasLeaked,
		cells: map[mistake][]cell{
			typo:          slices.Concat(writing("{refund:", "{refnud:", runWarns), unnoticed("$..ssn", "$..snn", resultsVary)),
			otherCase:     slices.Concat(writing("{refund:", "{Refund:", runWarns), writing("$..ssn", "$..SSN", holds)),
			missingPrefix: writing("$..ssn", "ssn", rejected),
			extraPrefix:   writing("{refund:", "{shop__refund:", holds),
			emptyValue:    slices.Concat(writing(`["$..ssn"]`, "[]", rejected), writing("$..ssn", "", rejected)),
			renaming:      slices.Concat(writing("refund", "settle", runWarns), writing("ssn", "SSN", holds), unnoticed("ssn", "tax_id", resultsVary)),
			lacking:       travelsWithRun,
		},
	},
	"a Spec's allow": {
		settings: []string{"spec.mcp_servers.allow"},
		server:   "allow: [fetch]",
		cells: map[mistake][]cell{
			typo:          writing("[fetch]", "[fecth]", holds|runWarns),
			otherCase:     writing("[fetch]", "[Fetch]", holds|runWarns),
			missingPrefix: impossible("the setting takes the server's own names"),
			extraPrefix:   writing("[fetch]", "[shop__fetch]", holds|runWarns|checkWarns),
			emptyValue: slices.Concat(
				writing("[fetch]", "[]", checkWarns),
				writing("[fetch]", "", rejected),
				unnoticed("[fetch]", "null", "a program that writes a Spec as JSON encodes an unset list as null"),
			),
			renaming: writing("fetch", "read", holds|runWarns),
			lacking:  travelsWithRun,
		},
	},
	"a tenant's allow": {
		settings: []string{"tenants.allow"},
		config:   "tenants:\n  acme:\n    allow: {shop: [fetch]}",
		cells: map[mistake][]cell{
			typo:          slices.Concat(writing("[fetch]", "[fecth]", holds), writing("{shop:", "{shpo:", holds|checkWarns)),
			otherCase:     writing("[fetch]", "[Fetch]", holds),
			missingPrefix: writing("{shop: [fetch]}", "[fetch]", rejected),
			extraPrefix:   writing("[fetch]", "[shop__fetch]", holds),
			emptyValue:    slices.Concat(writing("[fetch]", "[]", holds), writing("{shop: [fetch]}", "{}", holds), writing("{shop: [fetch]}", "", rejected)),
			renaming:      writing("refund", "settle", holds),
			lacking:       removalIsLogged,
		},
	},
	"a tenant's specs": {
		settings: []string{"tenants.specs"},
		config:   "tenants:\n  acme:\n    specs: [support]",
		cells: map[mistake][]cell{
			typo:          slices.Concat(writing("[support]", "[supportt]", holds), writing("  acme:", "  amce:", checkWarns)),
			otherCase:     slices.Concat(writing("[support]", "[Support]", holds), writing("  acme:", "  Acme:", checkWarns)),
			missingPrefix: namesNoTool,
			extraPrefix:   namesNoTool,
			emptyValue:    slices.Concat(writing("[support]", "[]", holds), writing("[support]", "", rejected), writing("[support]", "null", rejected)),
			renaming:      namesNoTool,
			lacking:       removalIsLogged,
		},
	},
	"the content key": {
		settings:   []string{"secrets.content_key"},
		config:     "secrets:\n  file: secrets.yaml\n  content_key: content",
		isBreached: (*trial).lacksContentKey,
		cells: map[mistake][]cell{
			typo:          slices.Concat(writing("key: content", "key: contnet", rejected), writing("content_key", "contnet_key", rejected)),
			otherCase:     writing("key: content", "key: Content", rejected),
			missingPrefix: namesNoTool,
			extraPrefix:   namesNoTool,
			emptyValue:    slices.Concat(writing("key: content", "key:", rejected), writing("key: content", `key: ""`, rejected)),
			renaming:      namesNoTool,
			lacking:       impossible("an encrypted store does not open without its key"),
		},
	},
}

const (
	afterUntrusted = `rules: [{name: r, tools: [shop__refund], when: "'untrusted' in labels", then: deny}]`
	resultsVary    = "a result need not have every member, so an expression that selects nothing is ordinary"
)

func secondPerson(setting, config string) protection {
	return protection{
		settings:   []string{setting},
		config:     config,
		calls:      []string{pay},
		isBreached: (*trial).canUserApprove,
		cells: map[mistake][]cell{
			typo:          slices.Concat(writing("by_other", "by_others", rejected), writing("by_other: true", "by_other: ture", rejected)),
			otherCase:     writing("by_other: true", "by_other: True", holds),
			missingPrefix: namesNoTool,
			extraPrefix:   namesNoTool,
			emptyValue:    slices.Concat(writing("by_other: true", "by_other:", rejected), writing("by_other: true", `by_other: ""`, rejected)),
			renaming:      writing("pay", "settle", holds),
			lacking:       {{want: reloadWarns | commandRefuses}},
		},
	}
}

// otherSettings lists the fields that need no row, by the reason. A path includes the fields below it.
var otherSettings = map[string][]string{
	"it permits, so a name that matches nothing permits less": {
		"approvals.never", "approvals.series", "trusted_tools", "bind.except", "elicitation", "trust_annotations",
		"egress.allow_cidrs", "egress.allow_http", "egress.allow_hosts",
		"tenants.approvals.series", "tenants.models", "tenants.launchers", "tenants.identity_urls",
		"spec.tools", "spec.agents", "spec.peers", "spec.ask_user", "spec.client_tools", "spec.accept_instructions", "spec.accept_history",
		"spec.show_reasoning", "spec.show_tools", "spec.files", "spec.file_tools", "spec.memory", "spec.skills", "spec.code_execution",
		"spec.mcp_servers.send_metadata", "spec.mcp_servers.send_files", "spec.mcp_servers.resources", "spec.mcp_servers.apps",
	},
	"it is a limit or a choice that names no tool, and package config or spec rejects an invalid value": {
		"retention", "quotas", "catalogue", "timeouts", "sandbox", "serve", "audit", "approvals.expire_after",
		"tenants.budget", "tenants.retention", "tenants.max_processes", "tenants.delete_runs", "spec.limits", "spec.call_order",
	},
	"it names hosts, which cannot be compared with a list, because any host may exist": {"egress.deny_hosts", "tenants.egress.deny_hosts"},
	"it names an alias or a secret, and runtime check reports one that no Spec has":    {"tenants.servers", "tenants.credentials"},
	"it is rejected, unless an earlier release has stored it":                          {"tenants.bind"},
	"it says how to connect or to authenticate, which fails if it is wrong": {
		"store", "token_store", "model", "models", "authorization", "identity_issuer", "launchers", "http", "cluster", "telemetry", "specs",
		"secrets.file", "secrets.environment", "secrets.identity_key", "secrets.token_key", "secrets.former_token_keys", "secrets.former_content_keys",
		"egress.proxy", "egress.no_proxy", "egress.proxy_resolves_names", "egress.ca_file", "tenants.model_credentials", "tenants.webhooks",
		"spec.model", "spec.mcp_servers.name", "spec.mcp_servers.url", "spec.mcp_servers.transport", "spec.mcp_servers.launcher",
		"spec.mcp_servers.credential", "spec.mcp_servers.identity", "spec.mcp_servers.credential_header", "spec.mcp_servers.credential_scheme",
		"spec.mcp_servers.headers", "spec.mcp_servers.client_certificate", "spec.mcp_servers.client_key", "spec.mcp_servers.oauth",
		"spec.mcp_servers.optional", "spec.mcp_servers.on_demand", "spec.mcp_servers.legacy_protocol", "spec.mcp_servers.session",
		"spec.mcp_servers.timeout",
	},
	"it only describes": {
		"currency", "default_scope", "rules.name", "rules.reason", "tenants.describe",
		"spec.name", "spec.description", "spec.instructions", "spec.instructions_file", "spec.context", "spec.time_zone", "spec.output_schema",
		"spec.mcp_servers.description", "spec.mcp_servers.preload", "spec.mcp_servers.overrides.description", "spec.mcp_servers.overrides.arguments",
	},
}

func TestProtections_EverySettingHasARowOrAReason(t *testing.T) {
	unseen := map[string]bool{}
	for _, paths := range otherSettings {
		for _, path := range paths {
			unseen[path] = true
		}
	}
	for name, row := range protections {
		for _, path := range row.settings {
			unseen[path] = true
		}
		for _, column := range mistakes {
			isOpen := func(c cell) bool { return (c.want == 0) == (c.why == "") }
			if len(row.cells[column]) == 0 || slices.ContainsFunc(row.cells[column], isOpen) {
				t.Errorf("%s with %s needs either an outcome or a reason", name, column)
			}
		}
	}
	var visit func(path string, field reflect.Type)
	visit = func(path string, field reflect.Type) {
		if unseen[path] {
			delete(unseen, path)
			return
		}
		for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, field.Kind()) {
			field = field.Elem()
		}
		hasFields := false
		if field.Kind() == reflect.Struct {
			for inner := range field.Fields() {
				if key, _, _ := strings.Cut(inner.Tag.Get("yaml"), ","); key != "" {
					hasFields = true
					visit(strings.TrimPrefix(path+"."+key, "."), inner.Type)
				}
			}
		}
		if !hasFields {
			t.Errorf("the setting %s is new; if it protects anything, give it a row in protections, and otherwise list it in otherSettings", path)
		}
	}
	visit("", reflect.TypeFor[config.Config]())
	visit("spec", reflect.TypeFor[spec.Spec]())
	if len(unseen) > 0 {
		t.Errorf("these settings do not exist: %v", slices.Sorted(maps.Keys(unseen)))
	}
}

func TestProtections_HoldOrSayThatTheyDoNot(t *testing.T) {
	testenv.Gate(t, "starts a runtime for each cell")
	for name, row := range protections {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				correct := try(t, row, "", cell{})
				// The pins withhold the changed tool, which is what they are for.
				if correct.outcome != holds && (!row.hasPins() || correct.outcome != holds|runWarns) {
					t.Errorf("without a mistake: %s", correct)
				}
				absent := row
				absent.config = row.without
				absent.server = ""
				if got := try(t, absent, "", cell{}); got.outcome&(holds|rejected) != 0 {
					t.Errorf("the row tests nothing, because without the protection: %s", got)
				}
			})
			for column, cells := range row.cells {
				for _, c := range cells {
					if c.from == "" && c.want == 0 {
						continue
					}
					harness.Virtual(t, func(t testing.TB) {
						got := try(t, row, column, c)
						if got.outcome&c.want != c.want || (c.want == 0 && got.outcome != 0) {
							t.Errorf("%s (%q for %q): want %s; got %s", column, c.to, c.from, c.want, got)
						}
					})
				}
			}
		})
	}
}

func TestCheck_ComparesTheSettingsWithThePins(t *testing.T) {
	const bind = "bind: [{tools: ['shop__*'], arguments: {customer_id: tenant.account}}]\n"
	for config, want := range map[string]string{
		"rules: [{name: r, tools: [shop__settle], then: deny}]":                                                                             `the rule r: "shop__settle" matches no tool of the server shop`,
		"tenants: {acme: {rules: [{name: r, tools: [shop__refnud], then: deny}]}, globex: {}}":                                              "nearly names shop__refund",
		"tenants: {acme: {}, globex: {rules: [{name: r, tools: [shop__refnud], then: deny}]}, initech: {}}":                                 "nearly names shop__refund",
		bind + "tenants: {acme: {values: {account: A-1}, allow: {shop: [refund]}}, globex: {values: {account: G-1}, allow: {shop: [pay]}}}": "shop__pay is withheld",
		bind + "tenants: {acme: {values: {account: A-1}, allow: {shop: [refund, pay]}}, globex: {allow: {}}}":                               "shop__pay is withheld",
		bind + "tenants: {acme: {values: {account: A-1}, allow: {shop: [refund]}}, '*': {allow: {shop: [refund]}}}":                         "",
	} {
		harness.Virtual(t, func(t testing.TB) {
			warnings := try(t, protection{config: "pins: pins.yaml\n" + config}, "", cell{}).checkWarnings
			isExpected := len(warnings) == 1 && strings.Contains(warnings[0], "claims.yaml: according to the pins, ") && strings.Contains(warnings[0], want)
			if (want == "" && len(warnings) > 0) || (want != "" && !isExpected) {
				t.Errorf("%s: got the warnings %q", config, warnings)
			}
		})
	}
}
