package console_test

import (
	"path/filepath"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

// scenario calls a function that a module in testdata exports, and decodes its return value
// into result unless that is nil.
func scenario(t *testing.T, page *drive.Page, module, function string, given object, result any) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", module))
	if err != nil {
		t.Fatal(err)
	}
	// Go's test cache tracks only the files that this process opens. Listing testdata makes a change to a
	// module invalidate the cached result.
	if _, err := filepath.Glob(filepath.Join("testdata", "*")); err != nil {
		t.Fatal(err)
	}
	page.Do(`return (await import(given.path))[given.name](page, { ...given.values, axe })`,
		object{"path": path, "name": function, "values": given}, result)
}

// signIn signs in with a token and waits for the list of Runs to appear.
func signIn(t *testing.T, page *drive.Page, url, token string) {
	t.Helper()
	page.Do(`
		page.setDefaultTimeout(60_000);
		await page.goto(given.url + "#/runs");
		await page.getByLabel("Token").fill(given.token);
		await page.keyboard.press("Enter");
		await page.getByRole("heading", { name: "Runs" }).waitFor();
	`, object{"url": url, "token": token}, nil)
}

func checkAccessible(t *testing.T, page *drive.Page) {
	t.Helper()
	for _, violation := range page.Violations() {
		t.Errorf("axe: %+v", violation)
	}
}
