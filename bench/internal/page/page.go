// Package page maintains the table of results in docs/internals/performance.md.
package page

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// Header starts the table. The first cell of each row links to its group's section.
const Header = "| Group | Measurement | Result | Threshold | Met |\n| --- | --- | --- | --- | --- |\n"

// detailsHeader starts the table of details, which ends a group's section.
const detailsHeader = "| Measurement | Details |\n| --- | --- |\n"

// order lists the groups as they appear in the table. What users feel most comes first.
var order = []string{
	// How long a user waits.
	"trips", "neighbours", "ratelimit", "burst",
	// Whether that gets worse as conversations and stores grow.
	"long", "aged", "store",
	// What a Run costs the operator.
	"bill", "catalogue", "servers", "capacity", "durable", "gateway", "memory",
}

// Update replaces one group's rows in a file. A row is a Markdown table row without the first cell, and with a further
// cell of details, which goes to the section "### GROUP". A row's details may have several lines, separated by <br>.
func Update(file, group string, rows []string) error {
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
	details := detailsHeader
	for _, row := range rows {
		row = strings.TrimSuffix(row, " |")
		measurement, _, _ := strings.Cut(row, " | ")
		last := strings.LastIndex(row, "|")
		table = append(table, fmt.Sprintf("| [%s](#%[1]s) %s\n", group, row[:last+1]))
		details += measurement + " " + row[last:] + " |\n"
	}
	slices.SortStableFunc(table, func(a, b string) int { return rank(a) - rank(b) })
	if len(rows) > 0 {
		heading := "\n### " + group + "\n"
		before, section, found := strings.Cut(below, heading)
		if !found {
			return fmt.Errorf("%s has no section that describes the method of %s", file, group)
		}
		after := ""
		if end := strings.Index(section, "\n### "); end >= 0 {
			after = section[end:]
			section = section[:end]
		}
		method, _, _ := strings.Cut(section, "\n"+detailsHeader)
		below = before + heading + method + "\n" + details + after
	}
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
