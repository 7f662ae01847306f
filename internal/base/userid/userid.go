// Package userid recognizes the names that no user may have: those that a faulty client sends instead of a user's ID, and
// those of operators who act in another tenant. It also validates the names of groups of users.
package userid

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
)

// placeholder matches a principal that is a variable of a template, such as {{USER_ID}} or ${user.id}, or that contains
// one of the first form.
var placeholder = regexp.MustCompile(`^\{\{.*\}\}$|^\$\{.*\}$|\{\{[A-Z][A-Z0-9_]*\}\}`)

// missingValues lists what JavaScript and Python put into a string in place of a user's ID that is missing or not a string.
var missingValues = []string{"undefined", "null", "None", "[object Object]"}

// VisitorPrefix starts an operator's principal in another tenant. Their own TENANT/PRINCIPAL follows it.
const VisitorPrefix = "operator:"

// CheckNotVisitor fails with [failure.InvalidArguments] if a principal has the form of an operator's in another tenant. A
// user with that name would own the operator's Runs, lend them their logins, and appear as the operator in the audit log.
func CheckNotVisitor(principal string) error {
	if strings.HasPrefix(principal, VisitorPrefix) && strings.Contains(principal, "/") {
		return failure.New(failure.KindInvalidArguments,
			"a principal of the form operator:TENANT/PRINCIPAL is reserved for an operator who acts in this tenant; use another name", nil)
	}
	return nil
}

// Check fails with [failure.InvalidArguments] if a principal is a missing value or a placeholder. All users whose ID the
// client lacks would otherwise become one user. It also applies [CheckNotVisitor].
func Check(principal string) error {
	if slices.Contains(missingValues, principal) {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf("the principal is %q, which a client sends if it lacks the user's ID, "+
			"so all such users would share their logins and memory; send the ID of the user", principal), nil)
	}
	if placeholder.MatchString(principal) {
		return failure.New(failure.KindInvalidArguments, "the principal has a placeholder of the form {{...}} or ${...} that the client did not replace, "+
			"so all its users would share their logins and memory; upgrade the client, or use a placeholder that it supports", nil)
	}
	return CheckNotVisitor(principal)
}
