// Package repo_test checks the repository itself: its layout, dependencies and documentation.
package repo_test

import (
	"os"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// TestMain runs the tests in the repository root.
func TestMain(m *testing.M) {
	if err := os.Chdir(testenv.Path()); err != nil {
		panic(err)
	}
	m.Run()
}
