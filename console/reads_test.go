package console_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

var (
	// pageRead matches a call that returns the page's current content.
	pageRead = regexp.MustCompile(`\.(allInnerTexts|allTextContents|count|innerText|inputValue|isChecked|isVisible|textContent)\(\)`)
	// assertedRead matches an assertion on a call that also has other uses, such as an action.
	assertedRead = regexp.MustCompile(`\b(assert\.\w+\(.*|if [(!]+)await .*\.(boundingBox|evaluate|evaluateAll|getAttribute)\(`)
)

// singleReads returns the numbers of the lines of a script that read the page once and give no reason. A read after "=>"
// or in a block of eventually belongs to a function that a waiting assertion can repeat.
func singleReads(script string) (numbers []int) {
	var blockEnd string
	for i, line := range strings.Split(script, "\n") {
		if blockEnd != "" {
			if strings.HasPrefix(line, blockEnd) {
				blockEnd = ""
			}
			continue
		}
		if strings.HasSuffix(line, "eventually(async () => {") {
			indentation, _ := strings.CutSuffix(line, strings.TrimLeft(line, " \t"))
			blockEnd = indentation + "}"
			continue
		}
		statement, _, _ := strings.Cut(line, "=>")
		isRead := pageRead.MatchString(statement) || assertedRead.MatchString(statement)
		if isRead && !strings.Contains(line, "// read once: ") {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

func TestSingleReads_AreFound(t *testing.T) {
	t.Parallel()
	const script = `assert.equal(await rows.count(), 1);
		await seeEqual(() => rows.count(), 1);
		await eventually(async () => {
			assert.equal(await rows.count(), 1);
		});
		assert.ok(await row.evaluate((one) => one.hidden));
		const before = await rows.count(); // read once: the list has loaded
		return rows.allTextContents();`
	if got, want := singleReads(script), []int{1, 6, 8}; !slices.Equal(got, want) {
		t.Errorf("found the lines %v, want %v", got, want)
	}
}

// An assertion on a single read passes on an idle machine, and fails when a busy one renders the page later.
func TestScenarios_WaitForThePage(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"testdata/*.js", "*_test.go", "../examples/*/*_test.go", "../test/e2e/*/*_test.go"} {
		paths, err := filepath.Glob(pattern)
		testfail.On(t, err)
		for _, path := range paths {
			source, err := os.ReadFile(path)
			testfail.On(t, err)
			hasScripts := filepath.Ext(path) == ".js" || strings.Contains(string(source), `testutil/browser"`)
			if !hasScripts || path == "reads_test.go" {
				continue
			}
			for _, line := range singleReads(string(source)) {
				t.Errorf(`%s:%d reads the page once, possibly before it has rendered. Use an assertion of `+
					`internal/testutil/browser/waiting.mjs, or end the line with "// read once: REASON"`, path, line)
			}
		}
	}
}
