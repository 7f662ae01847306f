package stdio

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/psych-systems/psych-go/messages"
)

// scopeDir creates and returns a Scope's directory, root/TENANT/PRINCIPAL. The naming scheme must not change,
// because the directories persist. Other users of the host are kept out by the mode of the tenant directory,
// which a server cannot change.
func scopeDir(root string, scope messages.Scope) (string, error) {
	dir := filepath.Join(root, dirName(scope.Tenant), dirName(scope.Principal))
	return dir, os.MkdirAll(dir, 0o700)
}

var unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9]|^$`)

// dirName returns a readable name that is unique even on a case-insensitive file system.
func dirName(name string) string {
	return fmt.Sprintf("%.32s-%.16x", unsafeInName.ReplaceAllString(name, "_"), sha256.Sum256([]byte(name)))
}
