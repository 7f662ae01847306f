package interop_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "github.com/psych-systems/psych-go/document/office"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
)

// Every word and number that both markitdown and LibreOffice find in a file must be in our text, unless one of officeRules
// explains why it is not. The names of bookmarks and of pictures' files are not compared. The test checks presence, not
// order or position; the tests of document/office cover those.
//
// Python's libraries write four files, and LibreOffice saves each again. To use other files:
//
//	PSYCH_OFFICE_FILES=/path/to/files PSYCH_LARGE_PEERS=1 go test ./test/interop -v -run TestLargePeer_OfficeText
func TestLargePeer_OfficeTextHasWhatOtherReadersFind(t *testing.T) {
	testenv.LargePeer(t, "needs LibreOffice and markitdown")
	testenv.Program(t, "soffice")
	env := venv.Install(t, pythonFile("markitdown.txt"))
	if !venv.Isolate(t) { // LibreOffice would fetch linked pictures
		return
	}
	directory := os.Getenv("PSYCH_OFFICE_FILES")
	isGenerated := directory == ""
	if isGenerated {
		directory = writeOfficeSamples(t, env)
	}
	var peers map[string]struct{ Markitdown, LibreOffice string }
	must(t, json.Unmarshal(outputOf(t, env.Command(t, "python", pythonFile("office_readers.py"), directory)), &peers))
	if isGenerated && len(peers) != 8 {
		t.Errorf("the other readers have read %d of the 8 files", len(peers))
	}

	compared := 0
	explained := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		data, err := os.ReadFile(filepath.Join(directory, name))
		must(t, err)
		ours, err := content.ReadOffice(t.Context(), data)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if isGenerated && ours.Warning != "" {
			t.Errorf("%s is an ordinary file, but has the warning %q", name, ours.Warning)
		}
		common := termsOf(peers[name].Markitdown)
		inLibreOffice := termsOf(peers[name].LibreOffice)
		maps.DeleteFunc(common, func(term string, _ bool) bool { return !inLibreOffice[term] })
		compared += len(common)
		if missing := unexplained(common, string(ours.Text), explained); len(missing) > 0 {
			t.Errorf("%s: our text lacks %q:\n%.2000s", name, missing, ours.Text)
		}
	}
	t.Logf("compared %d words and numbers in %d files; explained by a rule: %v", compared, len(peers), explained)
	if compared == 0 {
		t.Error("the other readers agree on nothing")
	}
}

// writeOfficeSamples returns a directory with files that Python's libraries wrote, and a copy of each that LibreOffice saved.
func writeOfficeSamples(t *testing.T, env venv.Env) string {
	directory := t.TempDir()
	saved := t.TempDir()
	outputOf(t, env.Command(t, "python", pythonFile("office_samples.py"), directory))
	home := t.TempDir()
	for _, format := range []string{"docx", "xlsx", "pptx"} {
		files, err := filepath.Glob(filepath.Join(directory, "*."+format))
		must(t, err)
		command := exec.CommandContext(t.Context(), "soffice", append([]string{"--headless", "--convert-to", format, "--outdir", saved}, files...)...)
		command.Env = append(venv.Offline(), "PATH=/usr/bin:/bin", "HOME="+home)
		outputOf(t, command)
		for _, file := range files {
			name := filepath.Base(file)
			must(t, os.Rename(filepath.Join(saved, name), filepath.Join(directory, "libreoffice-"+name)))
		}
	}
	return directory
}

func outputOf(t *testing.T, command *exec.Cmd) []byte {
	var diagnostics bytes.Buffer
	command.Stderr = &diagnostics
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, &diagnostics)
	}
	return output
}

// termPattern matches a date, a number or a word. A hyphen after a letter or a digit is no minus sign.
var termPattern = regexp.MustCompile(`\d{4}-\d\d-\d\d|(?:\B-)?\d+(?:\.\d+)?(?:[eE][+-]\d+)?|\pL+`)

// termsOf returns the words of a text in lower case, and its numbers with 15 significant digits.
func termsOf(text string) map[string]bool {
	terms := map[string]bool{}
	for _, term := range termPattern.FindAllString(text, -1) {
		if number, err := strconv.ParseFloat(term, 64); err == nil {
			term = strconv.FormatFloat(number, 'g', 15, 64)
		}
		terms[strings.ToLower(term)] = true
	}
	return terms
}

// officeRules lists the differences that are intended. Each rule rewrites our text to what the other readers make of it.
var officeRules = []struct {
	name    string
	pattern *regexp.Regexp
	rewrite func(match string) string
}{
	{"they join an exponent or an index to its base", regexp.MustCompile(`</?su[bp]>`), always("")},
	{"they give 15% as 0.15", regexp.MustCompile(`[\d.]+%`), func(match string) string { return strings.TrimSuffix(match, "%") + "e-2" }},
	{"they read µ in the font Symbol as m", regexp.MustCompile(`µ`), always("m")},
	{"they give a chart's dates as numbers of days", regexp.MustCompile(`> \| \d{4}-\d\d-\d\d`), daysSince1900},
	{"their own word for a slide's number", regexp.MustCompile(`slide \d+\]`), always("number")},
	{"their own words for an equation's brackets", regexp.MustCompile(`\$[^$]*\([^$]*\$`), always("left right")},
}

func always(text string) func(string) string { return func(string) string { return text } }

func daysSince1900(match string) string {
	date, _ := time.Parse("> | "+time.DateOnly, match)
	return strconv.Itoa(int(date.Sub(time.Date(1899, time.December, 30, 0, 0, 0, 0, time.UTC)).Hours() / 24))
}

// unexplained returns the terms that text lacks and no rule explains. It counts the others in explained, by rule.
func unexplained(terms map[string]bool, text string, explained map[string]int) []string {
	own := termsOf(text)
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(terms)), func(term string) bool { return own[term] })
	for _, rule := range officeRules {
		rewritten := termsOf(rule.pattern.ReplaceAllStringFunc(text, rule.rewrite))
		before := len(missing)
		missing = slices.DeleteFunc(missing, func(term string) bool { return rewritten[term] })
		explained[rule.name] += before - len(missing)
	}
	return missing
}
