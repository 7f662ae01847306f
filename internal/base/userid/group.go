package userid

import "github.com/psych-systems/psych-go/internal/base/lazyregexp"

var groupName = lazyregexp.New(`^[a-z0-9][a-z0-9_-]{0,63}$`)

// IsGroup reports whether name is valid for a group of approvers. Rules and roles must agree on that.
func IsGroup(name string) bool { return groupName.MatchString(name) }
