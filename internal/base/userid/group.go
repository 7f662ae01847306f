package userid

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

const groupPrefix = "approver:"

var groupName = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,63}$`)

// IsGroup reports whether name is valid for a group of approvers. Rules and roles must agree on that.
func IsGroup(name string) bool { return groupName.MatchString(name) }

// RoleOfGroup returns the role that decides the calls which wait for a group, such as "approver:finance".
func RoleOfGroup(group string) string { return groupPrefix + group }

// GroupOfRole returns the group of a role from [RoleOfGroup], or "" for any other role.
func GroupOfRole(role string) string {
	group, found := strings.CutPrefix(role, groupPrefix)
	if !found || !IsGroup(group) {
		return ""
	}
	return group
}
