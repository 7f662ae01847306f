package runstore

import "strings"

// IsInvalidEdit reports whether [Decide] rejected an approval because of its edited arguments. The call is then
// still waiting.
func IsInvalidEdit(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), invalidEdit("").Error())
}
