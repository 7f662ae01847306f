// Package page maintains the table of results in docs/internals/performance.md.
package page

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Header starts the table. The first cell of each row links to its group's section.
const Header = "| Group | Measurement | Result | Goal | Goal met | Limit for regressions | Within the limit |\n| --- | --- | --- | --- | --- | --- | --- |\n"

// detailsHeader starts the table of details, which ends a group's section.
const detailsHeader = "| Measurement | Details |\n| --- | --- |\n"

// order lists the groups as they appear in the table. What users feel most comes first.
var order = []string{
	// How long a user waits.
	"trips", "neighbours", "ratelimit", "burst",
	// Whether that gets worse as conversations and stores grow.
	"long", "growth", "aged", "store",
	// What a Run costs the operator.
	"bill", "catalogue", "servers", "nodes", "capacity", "durable", "gateway", "memory",
}

// Update replaces one group's rows in the file tablePath. A row is a Markdown table row without the first cell, and with
// a further cell of details. A row's details may have several lines, separated by <br>. They go to the section
// "### GROUP", which is in the same file or in methodsPath.
func Update(tablePath, methodsPath, group string, rows []string) error {
	text, err := os.ReadFile(tablePath)
	if err != nil {
		return err
	}
	sectionPath := tablePath
	link := "#" + group
	if !strings.Contains(string(text), headingOf(group)) {
		sectionPath = methodsPath
		relative, err := relativePath(tablePath, methodsPath)
		if err != nil {
			return err
		}
		link = relative + link
	}

	var results []string
	details := detailsHeader
	for _, row := range rows {
		row = strings.TrimSuffix(row, " |")
		measurement, _, _ := strings.Cut(row, " | ")
		last := strings.LastIndex(row, "|")
		results = append(results, fmt.Sprintf("| [%s](%s) %s\n", group, link, row[:last+1]))
		details += measurement + " " + row[last:] + " |\n"
	}
	if len(rows) > 0 {
		if err := replaceDetails(sectionPath, group, details); err != nil {
			return err
		}
	}
	return replaceResults(tablePath, group, results)
}

// relativePath returns the path by which the file from links to the file to.
func relativePath(from, to string) (string, error) {
	directory, err := filepath.Abs(filepath.Dir(from))
	if err != nil {
		return "", err
	}
	target, err := filepath.Abs(to)
	if err != nil {
		return "", err
	}
	relative, err := filepath.Rel(directory, target)
	return filepath.ToSlash(relative), err
}

func headingOf(group string) string { return "\n### " + group + "\n" }

// replaceDetails replaces the table that ends a group's section.
func replaceDetails(file, group, details string) error {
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
	method, _, _ := strings.Cut(section, "\n"+detailsHeader)
	return os.WriteFile(file, []byte(before+headingOf(group)+method+"\n"+details+after), 0o600)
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
