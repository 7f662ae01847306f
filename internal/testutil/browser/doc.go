// Package browser (plumbing) runs headless Chromium for the duration of a test, through playwright-core. Embedders do
// not need this package: use package mcptest or package psychtest.
//
// [Page.Do] runs JavaScript with access to the Playwright page. An error in the page fails
// the test. The test is skipped under -short. If Chromium is missing, it is also skipped,
// or fails with CI=true.
package browser
