package browser

import (
	"bytes"
	"embed"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest/npm"
)

var (
	//go:embed package.json package-lock.json
	packages embed.FS
	//go:embed driver.mjs
	scripts embed.FS
)

// patience bounds one piece of a story.
const patience = 2 * time.Minute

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
	return &Browser{driver.Origin(), &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}}
}

// Look is how a page is looked at.
type Look struct {
	// Width of the window in pixels; 0 is 1280.
	Width int
	// Dark says that the person prefers dark colours.
	Dark bool
}

// Page is a page in a browser profile of its own.
type Page struct {
	tb      testing.TB
	browser *Browser
	number  int
}

// Open opens an empty page. Faults of what it comes to show fail the test at its end.
func (b *Browser) Open(tb testing.TB, look Look) *Page {
	tb.Helper()
	if look.Width == 0 {
		look.Width = 1280
	}
	p := &Page{tb: tb, browser: b}
	p.ask(map[string]any{"given": map[string]any{"width": look.Width, "dark": look.Dark}}, &p.number)
	tb.Cleanup(func() {
		var faults []string
		p.ask(map[string]any{"of": p.number, "script": "await context.close(); return faults"}, &faults)
		for _, fault := range faults {
			tb.Errorf("in the page: %s", fault)
		}
	})
	return p
}

// Do runs a piece of JavaScript that has page, context and given, and reads what it returns
// into what into points to; nil reads nothing. What it throws fails the test.
func (p *Page) Do(script string, given, into any) {
	p.tb.Helper()
	p.ask(map[string]any{"of": p.number, "script": script, "given": given}, into)
}

// Violation is a fault that keeps people out.
type Violation struct{ Rule, Help, Where string }

// Violations looks at what the page shows now with axe-core, by all its rules.
func (p *Page) Violations() (found []Violation) {
	p.tb.Helper()
	p.Do(`
		await page.evaluate(axe);
		const { violations } = await page.evaluate(() => axe.run());
		return violations.flatMap(({ id, help, nodes }) => nodes.map(({ target }) => ({ Rule: id, Help: help, Where: target.join(" ") })));
	`, nil, &found)
	return found
}

func (p *Page) ask(order map[string]any, into any) {
	p.tb.Helper()
	body, err := json.Marshal(order)
	if err != nil {
		p.tb.Fatal(err)
	}
	response, err := p.browser.client.Post(p.browser.driver, "application/json", bytes.NewReader(body))
	if err != nil {
		p.tb.Fatalf("the browser is gone: %v", err)
	}
	defer response.Body.Close()
	var told struct {
		Value json.RawMessage
		Error string
	}
	if err := json.NewDecoder(response.Body).Decode(&told); err != nil {
		p.tb.Fatal(err)
	}
	if told.Error != "" {
		p.tb.Fatalf("%s", told.Error)
	}
	if into != nil {
		if err := json.Unmarshal(told.Value, into); err != nil {
			p.tb.Fatalf("the page says %s: %v", told.Value, err)
		}
	}
}
