package config

import (
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
)

// Config is a deployment's configuration. Obtain one from [Default], [Load] or [Parse]; the
// zero value is invalid.
type Config struct {
	// Store holds the records of Runs.
	Store Store `yaml:"store" blank:"no"`
	// Retention is how long finished Runs are kept. The default is forever.
	Retention journal.Retention `yaml:"retention"`
	// Quotas limits what each tenant stores. The entry "*" supplies the fields that a tenant's own entry omits.
	Quotas map[string]journal.Quotas `yaml:"quotas"`
	// Model is the default model endpoint, if any.
	Model *Model `yaml:"model"`
	// Models holds further model endpoints, by the name that a Spec gives as model.endpoint.
	Models map[string]Model `yaml:"models"`
	// Currency is the ISO 4217 code of the models' prices, such as EUR. It only labels costs. The default is USD.
	Currency string `yaml:"currency"`
	// Secrets lists the sources of secrets.
	Secrets Secrets `yaml:"secrets"`
	// TokenStore holds OAuth tokens. If it is omitted, they are in Store. If it is PostgreSQL, it must equal Store.
	TokenStore Store `yaml:"token_store"`
	// Authorization holds OAuth overrides by server URL.
	Authorization map[string]Authorization `yaml:"authorization"`
	// IdentityIssuer is the URL that identity tokens name as their issuer. The default is http.public_url.
	IdentityIssuer string `yaml:"identity_issuer"`
	// Tenants holds each tenant's policy. The entry "*" applies to unlisted tenants, which
	// otherwise may use everything.
	Tenants map[string]Tenant `yaml:"tenants"`
	// Launchers defines the stdio servers, by the name that a Spec gives as launcher.
	Launchers map[string]launcher.Config `yaml:"launchers"`
	// Egress restricts outbound connections.
	Egress Egress `yaml:"egress"`
	// Approvals specifies which calls require approval.
	Approvals Approvals `yaml:"approvals"`
	// Rules allow, hold or deny calls by their tool, arguments and labels. The strictest match wins.
	Rules []approval.Rule `yaml:"rules"`
	// Bind lists the arguments that the runtime fills in from the Scope and the tenant's values, so that the model neither
	// sees nor chooses them.
	Bind []approval.Binding `yaml:"bind"`
	// Labels lists public tool names by label. A conversation has a label once it contains a result of one of
	// these tools. The entry "@attachments" stands for the files and images of a user's message.
	Labels map[string][]string `yaml:"labels"`
	// TrustedTools lists the public names of the tools whose successful results vouch for a value in trusted(x).
	TrustedTools []string `yaml:"trusted_tools"`
	// Pins is the file of reviewed tool definitions that "runtime pin" writes. If it is set, the file must exist.
	Pins string `yaml:"pins,nonnull"`
	// Elicitation lets servers request user input during a call. It requires a durable store.
	Elicitation bool `yaml:"elicitation"`
	// TrustAnnotations retries an interrupted call if its tool is annotated as read-only or
	// idempotent. Each crash can cause another retry.
	TrustAnnotations bool `yaml:"trust_annotations"`
	// Catalogue limits server responses and the tool definitions sent to the model.
	Catalogue Catalogue `yaml:"catalogue"`
	// Timeouts limits the time spent on MCP servers.
	Timeouts Timeouts `yaml:"timeouts"`
	// Sandbox is where the model's programs run.
	Sandbox Sandbox `yaml:"sandbox"`
	// Specs is the Spec file or the directory of Spec files to publish; "" for none.
	Specs string `yaml:"specs"`
	// DefaultScope is the TENANT or TENANT/PRINCIPAL that commands act for without --scope. By default it is the tenant local.
	DefaultScope string `yaml:"default_scope"`
	// HTTP enables the HTTP API of runtime serve.
	HTTP *HTTP `yaml:"http"`
	// Serve holds the limits of runtime serve.
	Serve Serving `yaml:"serve"`
	// Telemetry configures tracing.
	Telemetry Telemetry `yaml:"telemetry"`
	// Audit, if set, writes the audit feed: a line of JSON for each Run, call, decision, request and administrative action.
	Audit *Audit `yaml:"audit"`
	// Cluster, if set, makes runtime serve a node of a cluster.
	Cluster *Cluster `yaml:"cluster"`
}

// Secrets names the sources of secrets.
type Secrets struct {
	// File is the path of the secrets file; "" for none.
	File string `yaml:"file"`
	// Environment lets secrets be read from the environment.
	Environment bool `yaml:"environment"`
	// IdentityKey names the secret from which all nodes derive the same credential identities, and the
	// hashes of users. By
	// default each process uses a random key.
	IdentityKey string `yaml:"identity_key"`
	// TokenKey names the secret that encrypts the token store. PostgreSQL requires it. Without it, a SQLite store gets
	// a generated key, in a file beside it.
	TokenKey string `yaml:"token_key"`
	// FormerTokenKeys names further token keys, which only decrypt. A rotation lists the new key here
	// before it is used, and the old key afterwards.
	FormerTokenKeys []string `yaml:"former_token_keys"`
	// ContentKey names the secret that encrypts conversations, files and memory in the store. Once a store has been
	// opened with it, no process starts without it, and losing it loses the store.
	ContentKey string `yaml:"content_key"`
	// FormerContentKeys names further content keys that may open the store. A rotation lists the old key here until
	// `runtime rekey` has finished.
	FormerContentKeys []string `yaml:"former_content_keys"`
}

// Approvals specifies which calls require approval.
type Approvals struct {
	// Selectors lists the tool classes that require approval: @read-only, @write, @destructive.
	// The default is @write and @destructive; an empty list selects none.
	Selectors []string `yaml:"selectors"`
	// Always lists public tool names that require approval, exactly or by a prefix followed by
	// "*".
	Always []string `yaml:"always" blank:"ok"`
	// Never lists public tool names that require no approval, unless Always has a pattern that is at least as specific.
	Never []string `yaml:"never" blank:"ok"`
	// ByOther requires that someone other than a Run's user approves its calls. The user may still deny them.
	ByOther bool `yaml:"by_other"`
	// Series lets an approval also cover the next calls of its tool.
	Series approval.Series `yaml:"series"`
	// ExpireAfter is how long a suspended Run waits for a decision, from 1s to 365d. The default is 24h.
	ExpireAfter time.Duration `yaml:"expire_after"`
}

// Catalogue limits server responses and the tool definitions sent to the model.
type Catalogue struct {
	// TTL is how long a tool list is cached if its server does not specify it, from 1s to 24h. The default is 5m.
	TTL time.Duration `yaml:"ttl"`
	// BudgetChars is the size of a server's tool definitions, in characters, above which the model loads them
	// on demand. The default is 20,000. With 0, they are always loaded on demand.
	BudgetChars int `yaml:"budget_chars"`
	// MaxResponseBytes limits one server response, from 1 KiB to 1 GiB. The default is 16 MiB.
	MaxResponseBytes int64 `yaml:"max_response_bytes"`
}

// ApprovalRules returns the value of psych.Options.Approvals that the configuration describes.
func (c Config) ApprovalRules() approval.Rules {
	return approval.Rules{
		Selectors:    c.Approvals.Selectors,
		Always:       c.Approvals.Always,
		Never:        c.Approvals.Never,
		ByOther:      c.Approvals.ByOther,
		Series:       c.Approvals.Series,
		Custom:       c.Rules,
		Bind:         c.Bind,
		Labels:       c.Labels,
		TrustedTools: c.TrustedTools,
	}
}

// Default returns the configuration that applies without a file.
func Default() Config {
	return Config{
		Store:     Store{Kind: Memory, Unnamed: true},
		Approvals: Approvals{Selectors: []string{"@write", "@destructive"}, ExpireAfter: 24 * time.Hour},
		Catalogue: Catalogue{TTL: 5 * time.Minute, BudgetChars: 20_000, MaxResponseBytes: 16 << 20},
		Serve:     Serving{Drain: defaultDrain},
		Telemetry: Telemetry{Sample: 1},
	}
}
