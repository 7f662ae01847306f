// Package page maintains the tables of results in docs/internals/performance.md and bench/README.md.
package page

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Header starts the main page's table of results. The first cell of each row links to its group's section.
const Header = "| Group | Measurement | Result | Goal | Goal met | Limit for regressions | Within the limit |\n| --- | --- | --- | --- | --- | --- | --- |\n"

// One of these headers starts the table that ends a group's section: detailsHeader on the main page, and guardsHeader on the other.
const (
	detailsHeader = "| Measurement | Details |\n| --- | --- |\n"
	guardsHeader  = "| Measurement | Result | Limit for regressions | Within the limit | Details |\n| --- | --- | --- | --- | --- |\n"
)

// order lists the main page's groups as they appear in its table.
var order = []string{"bill", "catalogue", "servers"}

// Row holds the cells of one measurement, as Markdown.
type Row struct {
	Measurement, Result string
	// Goal and GoalMet are empty if the project has set no goal.
	Goal, GoalMet      string
	Limit, WithinLimit string
	// Details may have several lines, separated by <br>.
	Details string
}

// String formats the row with all its cells.
func (r Row) String() string { return strings.TrimSpace(tableLine(append(r.results(), r.Details)...)) }

func (r Row) results() []string {
	return []string{r.Measurement, r.Result, cmp.Or(r.Goal, "none"), r.GoalMet, r.Limit, r.WithinLimit}
}

func tableLine(cells ...string) string {
	var text strings.Builder
	for _, cell := range cells {
		text.WriteString(strings.TrimSpace("| "+cell) + " ")
	}
	return text.String() + "|\n"
}

// Update replaces one group's rows on the page that has the section "### GROUP".
//
// On the main page, the results go to the table at the top, and the details to the section. The page at guardsPath has the
// groups that only guard against regressions, each with one table in its section.
func Update(mainPath, guardsPath, group string, rows []Row) error {
	text, err := os.ReadFile(mainPath)
	if err != nil {
		return err
	}
	if !strings.Contains(string(text), headingOf(group)) {
		return updateGuards(guardsPath, group, rows)
	}
	var results, details []string
	for _, row := range rows {
		results = append(results, fmt.Sprintf("| [%s](#%s) %s", group, group, tableLine(row.results()...)))
		details = append(details, tableLine(row.Measurement, row.Details))
	}
	if err := replaceSectionTable(mainPath, group, detailsHeader, details); err != nil {
		return err
	}
	return replaceResults(mainPath, group, results)
}

func updateGuards(file, group string, rows []Row) error {
	var lines []string
	for _, row := range rows {
		if row.Goal != "" {
			return fmt.Errorf("%s has no column for goals; move the section of %s to the main page", file, group)
		}
		lines = append(lines, tableLine(row.Measurement, row.Result, row.Limit, row.WithinLimit, row.Details))
	}
	return replaceSectionTable(file, group, guardsHeader, lines)
}

func headingOf(group string) string { return "\n### " + group + "\n" }

// replaceSectionTable replaces the table that ends a group's section. It does nothing without lines.
func replaceSectionTable(file, group, header string, lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, section, found := strings.Cut(string(text), headingOf(group))
	if !found {
		return fmt.Errorf("%s has no section that describes the method of %s", file, group)
	}
	after := ""
	if end := strings.Index(section, "\n### "); end >= 0 {
		after = section[end:]
		section = section[:end]
	}
	method, _, _ := strings.Cut(section, "\n"+header)
	return os.WriteFile(file, []byte(before+headingOf(group)+method+"\n"+header+strings.Join(lines, "")+after), 0o600)
}

// replaceResults replaces a group's lines in the table of results.
func replaceResults(file, group string, results []string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	above, below, found := strings.Cut(string(text), Header)
	if !found {
		return fmt.Errorf("%s has no table of results", file)
	}
	var table []string
	for strings.HasPrefix(below, "|") {
		var line string
		line, below, _ = strings.Cut(below, "\n")
		if groupOf(line) != group {
			table = append(table, line+"\n")
		}
	}
	table = append(table, results...)
	slices.SortStableFunc(table, func(a, b string) int { return rank(a) - rank(b) })
	return os.WriteFile(file, []byte(above+Header+strings.Join(table, "")+below), 0o600)
}

func groupOf(line string) string {
	group, _, _ := strings.Cut(strings.TrimPrefix(line, "| ["), "]")
	return group
}

func rank(line string) int {
	if i := slices.Index(order, groupOf(line)); i >= 0 {
		return i
	}
	return len(order)
}
