package browser

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

var (
	//go:embed package.json package-lock.json
	packages embed.FS
	//go:embed driver.mjs waiting.mjs
	scripts embed.FS
)

// scriptTimeout limits one call of [Page.Do].
const scriptTimeout = 2 * time.Minute

// Browser is a running browser.
type Browser struct {
	driver string
	client *http.Client
}

// Start runs a browser until the test ends.
func Start(tb testing.TB) *Browser {
	tb.Helper()
	program := testenv.Program(tb, "chromium")
	directory := npm.Install(tb, "browser", packages)
	driver := npm.Serve(tb, directory, npm.Scripts(tb, directory, scripts)+"/driver.mjs", program)
	return &Browser{driver.Origin(), &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: scriptTimeout}}
}

// Look configures a page's viewport and color scheme.
type Look struct {
	// Width of the window in pixels; 0 is 1280.
	Width int
	// Dark selects the dark color scheme.
	Dark bool
}

// Page is a page with its own browser profile.
type Page struct {
	tb      testing.TB
	browser *Browser
	number  int
}

// Open opens an empty page. Any errors in the page are reported when the test ends.
func (b *Browser) Open(tb testing.TB, look Look) *Page {
	tb.Helper()
	look.Width = cmp.Or(look.Width, 1280)
	p := &Page{tb: tb, browser: b}
	p.send(map[string]any{"given": map[string]any{"width": look.Width, "dark": look.Dark}}, &p.number)
	tb.Cleanup(func() {
		var faults []string
		p.send(map[string]any{"of": p.number, "script": "await context.close(); return faults"}, &faults)
		for _, fault := range faults {
			tb.Errorf("in the page: %s", fault)
		}
	})
	return p
}

// Do runs a JavaScript script, which can use Playwright's page and context, the assertions of waiting.mjs, and
// the argument as the variable "given". If into is not nil, the script's result is decoded into it. An exception fails the test.
func (p *Page) Do(script string, given, into any) {
	p.tb.Helper()
	p.send(map[string]any{"of": p.number, "script": script, "given": given}, into)
}

// Violation is an accessibility violation.
type Violation struct{ Rule, Help, Where string }

// Violations checks the current page against all axe-core rules.
func (p *Page) Violations() (found []Violation) {
	p.tb.Helper()
	p.Do(`
		await page.evaluate(axe);
		const { violations } = await page.evaluate(() => axe.run());
		return violations.flatMap(({ id, help, nodes }) => nodes.map(({ target }) => ({ Rule: id, Help: help, Where: target.join(" ") })));
	`, nil, &found)
	return found
}

func (p *Page) send(order map[string]any, into any) {
	p.tb.Helper()
	body, err := json.Marshal(order)
	testfail.On(p.tb, err)
	response, err := p.browser.client.Post(p.browser.driver, "application/json", bytes.NewReader(body))
	testfail.On(p.tb, err, "the browser is gone:")
	defer response.Body.Close()
	var result struct {
		Value json.RawMessage
		Error string
	}
	testfail.On(p.tb, json.NewDecoder(response.Body).Decode(&result))
	if result.Error != "" {
		p.tb.Fatalf("%s", result.Error)
	}
	if into != nil {
		if err := json.Unmarshal(result.Value, into); err != nil {
			p.tb.Fatalf("the page says %s: %v", result.Value, err)
		}
	}
}
