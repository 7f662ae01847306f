package journalformat

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
)

// allowlist lists the keys of a JSON object that the released journal formats can read.
type allowlist map[string]field

type field struct {
	// format is the oldest format that reads the field without loss.
	format int
	// nested lists the keys of the field's value. If it is nil, any value is allowed.
	nested allowlist
}

// since returns an allowlist of the space-separated names, marked as introduced in the given format.
func since(format int, names string) allowlist { return allowlist{}.since(format, names) }

func (a allowlist) since(format int, names string) allowlist {
	for name := range strings.FieldsSeq(names) {
		a[name] = field{format: format}
	}
	return a
}

// with sets the allowlist for the keys inside the value of the named field.
func (a allowlist) with(name string, nested allowlist) allowlist {
	a[name] = field{a[name].format, nested}
	return a
}

// format returns the oldest format that knows every key of an object, or of each object in
// an array. It returns [Current] for a key that is not listed.
func (a allowlist) format(value []byte) int {
	var err error
	format := 1
	switch rawjson.FirstByte(value) {
	case '[':
		err = rawjson.EachElement(value, func(element []byte) { format = max(format, a.format(element)) })
	case '{':
		err = rawjson.EachMember(value, func(name, member []byte) {
			known, found := a[string(name)]
			if !found {
				format = Current
			} else if format = max(format, known.format); known.nested != nil {
				format = max(format, known.nested.format(member))
			}
		})
	default:
		if len(value) > 0 {
			return Current
		}
	}
	if err != nil {
		return Current
	}
	return format
}

// The allowlists describe released formats only, so whatever is added later is tagged with
// [Current] by default.
//
// Some fields that were added later are listed under format 1, because its readers can safely ignore them.
// "canonical_definition" duplicates "definition", and the records whose meaning depends on "guard" get a newer
// tag from countsDifferently. "model", "request" and the fields that describe the gate's decision are informational.
var (
	records = map[journal.Type]field{
		journal.TypeRunStarted: {1, since(1, "spec version scope input key owner client follows history guard request client_session").
			since(2, "attachments retries conversation metadata traceparent tracestate compaction webhooks last_message")},
		journal.TypeTurnStarted: {1, since(1, "turn offer")},
		journal.TypeModelCallFinished: {1, since(1, "turn text tool_calls usage request_bytes duration_ms cut model").
			since(2, "parts endpoint cost usage_estimated omitted_tools")},
		journal.TypeToolCallStarted: {1, since(1, "call_id parent_call_id name server tool arguments class verdict rule")},
		journal.TypeToolCallFinished: {1, since(1, "call_id parent_call_id name outcome result structured error duration_ms request verdict rule server tool class arguments").
			since(2, "parts raw raw_error session")},
		journal.TypeSuspended: {1, since(1, `reason call_id parent_call_id name server tool class arguments because definition
			canonical_definition asked input expires_at rule input_schema`).since(2, "webhooks")},
		journal.TypeResumed:            {1, since(1, "reason call_id approved by why answer")},
		journal.TypeCancelRequested:    {1, since(1, "by")},
		journal.TypeRunContinued:       {1, since(1, "owner")},
		journal.TypeRunFinished:        {1, since(1, "state text error").since(2, "output webhooks")},
		journal.TypeContextCompacted:   {2, since(2, "turn summarized summary old recent usage endpoint model cost usage_estimated")},
		journal.TypeOutputRejected:     {2, since(2, "turn feedback")},
		journal.TypeRetryScheduled:     {2, since(2, "dependency name because attempt retry_at owner unsent")},
		journal.TypeTaskStarted:        {2, since(2, "call_id task_id request")},
		journal.TypeModelCallDiscarded: {2, since(2, "endpoint model usage cost usage_estimated")},
	}

	specFields = since(1, "name instructions tools model limits code_execution mcp_servers").since(2, "output_schema").
			with("model", modelFields).
			with("limits", since(1, "max_turns deadline").since(2, "max_tokens max_cost")).
			with("code_execution", since(1, "approvals bindings")).
			with("mcp_servers", serverFields)
	modelFields = since(1, "model").
			since(2, "endpoint temperature top_p max_output_tokens reasoning_effort context_tokens extra_body fallback").
			with("fallback", since(2, "endpoint model"))
	serverFields = since(1, "name url transport credential allow optional preload session oauth").
			since(2, "launcher timeout headers credential_header credential_scheme client_certificate client_key").
			with("oauth", oauthFields)
	oauthFields = since(1, `grant preregistered_client_id client_secret_credential issuer scopes token_endpoint_auth_method
		private_key_credential cimd_url allow_dynamic_registration application_type client_name redirect_uris`).
		since(2, "assertion_credential dpop identity_provider").
		with("identity_provider", since(2, "issuer client_id client_secret_credential id_token_credential"))

	// errorKinds lists the error kinds that formats 1 and 2 know. Their readers would report any other kind as
	// Internal.
	errorKinds = since(1, `McpServerUnreachable McpProtocolError McpResponseTooLarge McpInputRequiredError McpHeaderMismatchError
		McpMissingClientCapabilityError McpUnsupportedProtocolVersionError McpToolError CredentialNotFound AccessDenied EgressDenied
		AuthorizationRequired ApprovalDenied approval_required_in_program input_required_in_program ProgramError ModelError
		DeadlineExceeded SpecInvalid Busy InvalidArguments UnknownTool NameConflict TurnLimit BudgetExceeded InsufficientScope
		OutcomeUnknown Cancelled Internal`)
)
