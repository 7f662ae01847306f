// Package loopguard detects Runs that make no progress, and warns the model before failing them.
//
// A [Ledger] folds over a Run's finished calls, turn by turn, in request order. It has no clock
// and does no I/O, so a recovered Run reaches the same decisions. A Run records its notes to the model.
//
// # Failing tools
//
// A call fails if its outcome is error or unknown, or if its arguments are rejected. Other
// refusals and failed programs do not count. A success resets the tool's count. So does a failure
// with different arguments or a different result, unless both are transport failures.
//
// If the count is at least three at the end of a turn, the failing call is withheld for the rest
// of the Run. After transport failures, the whole tool is. Later calls are refused, and the second
// one fails the Run ([Ledger.Exhausted]), because further turns would only cost money.
//
// A transport failure of a read-only tool, or of a call that was not executed, is harmless. Trying
// again then costs only a turn, and is how the Run finds out that the server has recovered. So the
// tool is withheld only at six failures, unless three were not harmless, and only for one turn
// after each further failure.
//
// A health check may fail three times before the agent fixes the cause. So a successful write
// releases the calls that were withheld for their arguments, if they may be checks. Other writes
// and whole tools stay withheld.
//
// # Repeated calls
//
// Arguments are compared without regard to key order, white space or escapes. From the third
// identical call with an identical result, the model receives a note. The call is still made,
// because it may be polling. Any new call or result resets the count, except a refused call.
// So rerunning a test after each edit is not a repeat, but alternating two calls is.
package loopguard
