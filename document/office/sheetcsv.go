package office

import (
	"fmt"
	"slices"
	"strings"
)

// writeHiddenColumns names the hidden columns that have text.
func (s *sheetReader) writeHiddenColumns(columns *node) {
	var names []string
	var used []int
	for _, element := range columns.all("col") {
		if !isTrue(element.attr("hidden")) && element.attr("width") != "0" {
			continue
		}
		if used == nil {
			used = s.usedColumns()
		}
		first := integer(element.attr("min"), 1, maxColumns)
		last := integer(element.attr("max"), first, maxColumns)
		i, _ := slices.BinarySearch(used, first)
		switch {
		case i == len(used) || used[i] > last:
		case first == last:
			names = append(names, columnName(first))
		default:
			names = append(names, columnName(first)+" to "+columnName(last))
		}
	}
	if len(names) > 0 {
		s.writeText("\n" + note("hidden columns", strings.Join(names, ", ")))
	}
}

func (s *sheetReader) usedColumns() []int {
	columns := make([]int, len(s.cells))
	for i, cell := range s.cells {
		columns[i] = cell.column
	}
	slices.Sort(columns)
	return columns
}

// writeCells writes the cells as CSV.
func (s *sheetReader) writeCells() {
	const maxEmptyRows = 10
	previousRow := 0
	widest := 0
	for rest := s.cells; len(rest) > 0 && s.err == nil; {
		count := 1
		for count < len(rest) && rest[count].row == rest[0].row {
			count++
		}
		if empty := rest[0].row - previousRow - 1; empty > maxEmptyRows {
			s.writeText(fmt.Sprintf("\n[rows %d to %d are empty]", previousRow+1, rest[0].row-1))
		} else {
			s.writeText(strings.Repeat("\n", empty))
		}
		s.writeRow(rest[:count], widest)
		previousRow = rest[0].row
		widest = max(widest, count)
		rest = rest[count:]
	}
}

const hiddenRowMark = "[hidden row] "

// writeRow writes one row. Empty fields keep each cell under its heading, as long as they are few or an earlier row
// has that many cells. After a longer gap, a cell has its address instead, as in "[XFD1] total".
func (s *sheetReader) writeRow(cells []cell, widestRow int) {
	const maxGap = 26
	const maxTableWidth = 256
	s.writeText("\n")
	if cells[0].inHiddenRow {
		s.writeText(hiddenRowMark)
	}
	column := 1
	for i, cell := range cells {
		text := cell.text
		commas := cell.column - column
		isDistant := commas > maxGap && cell.column > min(widestRow, maxTableWidth)
		isRepeated := commas == 0 && i > 0 // only a damaged file has two cells at one address
		if isDistant || isRepeated {
			text = note(cell.String()) + " " + text
			commas = min(i, 1)
		}
		if strings.ContainsAny(text, ",\"\r\n") {
			text = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
		}
		s.writeField(strings.Repeat(",", commas)+text, cell.inHiddenRow)
		column = cell.column
	}
}

// writeField writes the text of a cell. A cell may have several lines, and grep returns each without its neighbors. So in a
// hidden row, each line repeats the mark.
func (s *sheetReader) writeField(text string, inHiddenRow bool) {
	for part := range strings.Lines(text) {
		s.writeText(part)
		if inHiddenRow && strings.HasSuffix(part, "\n") {
			s.writeText(hiddenRowMark)
		}
	}
}
