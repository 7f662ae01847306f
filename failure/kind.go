package failure

import "errors"

// Kind identifies a type of failure in records, JSON and actor messages. Its values are stable across
// releases.
type Kind string

// The kinds. Each corresponds to one error type.
const (
	KindMcpServerUnreachable            Kind = "McpServerUnreachable"
	KindMcpProtocolError                Kind = "McpProtocolError"
	KindMcpResponseTooLarge             Kind = "McpResponseTooLarge"
	KindMcpInputRequiredError           Kind = "McpInputRequiredError"
	KindMcpHeaderMismatchError          Kind = "McpHeaderMismatchError"
	KindMcpMissingClientCapabilityError Kind = "McpMissingClientCapabilityError"
	KindMcpUnsupportedProtocolVersion   Kind = "McpUnsupportedProtocolVersionError"
	KindMcpToolError                    Kind = "McpToolError"
	KindCredentialNotFound              Kind = "CredentialNotFound"
	KindAccessDenied                    Kind = "AccessDenied"
	KindEgressDenied                    Kind = "EgressDenied"
	KindAuthorizationRequired           Kind = "AuthorizationRequired"
	KindApprovalDenied                  Kind = "ApprovalDenied"
	KindApprovalRequiredInProgram       Kind = "approval_required_in_program"
	KindInputRequiredInProgram          Kind = "input_required_in_program"
	KindProgramError                    Kind = "ProgramError"
	KindModelError                      Kind = "ModelError"
	KindDeadlineExceeded                Kind = "DeadlineExceeded"
	KindSpecInvalid                     Kind = "SpecInvalid"
	KindBusy                            Kind = "Busy"
	KindInvalidArguments                Kind = "InvalidArguments"
	KindUnknownTool                     Kind = "UnknownTool"
	KindNameConflict                    Kind = "NameConflict"
	KindTurnLimit                       Kind = "TurnLimit"
	KindBudgetExceeded                  Kind = "BudgetExceeded"
	KindInsufficientScope               Kind = "InsufficientScope"
	KindOutcomeUnknown                  Kind = "OutcomeUnknown"
	KindCancelled                       Kind = "Cancelled"
	KindRecoveryFailed                  Kind = "RecoveryFailed"
	KindInternal                        Kind = "Internal"
)

// Failure is implemented by every error type in this package.
type Failure interface {
	error
	// Kind identifies the failure's type.
	Kind() Kind
	// Unwrap returns the underlying cause, or nil.
	Unwrap() error
}

// KindOf returns the kind of the outermost [Failure] in err's chain, and
// [KindInternal] when there is none. It returns "" for nil.
func KindOf(err error) Kind {
	if err == nil {
		return ""
	}
	if found, ok := errors.AsType[Failure](err); ok {
		return found.Kind()
	}
	return KindInternal
}
