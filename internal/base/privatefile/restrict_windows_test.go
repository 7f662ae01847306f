package privatefile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/windows"

	"github.com/psych-systems/psych-go/internal/base/privatefile"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// everyone is how a security descriptor's text ends an entry for all users.
const everyone = ";WD)"

// share gives all users access to a path and to the files that are created in it, and disables its inheritance.
func share(t *testing.T, path string) {
	t.Helper()
	shared, err := windows.SecurityDescriptorFromString("D:P(A;OICI;FA;;;WD)")
	testfail.On(t, err)
	list, _, err := shared.DACL()
	testfail.On(t, err)
	const withoutInheritance = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	testfail.On(t, windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, withoutInheritance, nil, nil, list, nil))
}

func permissions(t *testing.T, path string) string {
	t.Helper()
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	testfail.On(t, err)
	return descriptor.String()
}

func TestRestrict_RemovesOnlyInheritedAccess(t *testing.T) {
	dir := t.TempDir()
	share(t, dir)
	path := filepath.Join(dir, "secrets.yaml")
	testfail.On(t, os.WriteFile(path, nil, 0o600))
	if got := permissions(t, path); !strings.Contains(got, everyone) {
		t.Fatalf("the file has not inherited the directory's permissions: %s", got)
	}

	testfail.On(t, privatefile.Restrict(path))
	if got := permissions(t, path); strings.Contains(got, everyone) {
		t.Errorf("all users still have access: %s", got)
	}
	testfail.On(t, os.WriteFile(path, []byte("key"), 0o600))

	share(t, path)
	testfail.On(t, privatefile.Restrict(path))
	if got := permissions(t, path); !strings.Contains(got, everyone) {
		t.Errorf("a file that was shared on purpose has %s", got)
	}
}

func TestRestrictLike_SharesALogOnlyIfItsDatabaseIsShared(t *testing.T) {
	for _, isShared := range []bool{false, true} {
		dir := t.TempDir()
		share(t, dir)
		database := filepath.Join(dir, "psych.db")
		log := database + "-wal"
		testfail.On(t, os.WriteFile(database, nil, 0o600))
		testfail.On(t, os.WriteFile(log, nil, 0o600))
		if isShared {
			share(t, database)
		}

		testfail.On(t, privatefile.Restrict(database))
		testfail.On(t, privatefile.RestrictLike(log, database))
		if got := permissions(t, log); strings.Contains(got, everyone) != isShared {
			t.Errorf("the database has %s, and its log %s", permissions(t, database), got)
		}
	}
}
