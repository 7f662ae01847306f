package office

import "strings"

// arrayFormula is a formula whose results fill a range. Only the first cell of the range has its text.
type arrayFormula struct {
	origin  address
	lastRow int
}

// formulaWithoutResult returns the formula of a cell whose result is not stored, or "". For example, openpyxl and excelize
// store no results, and XlsxWriter stores 0. Showing such a cell as empty or as 0 would mislead the model.
func (s *sheetReader) formulaWithoutResult(element *node, at address) string {
	formula := element.child("f")
	if formula.text() == "" && s.isInArray(at) && s.lacksResult(element) {
		return note("array formula in " + s.arrays[at.column].origin.String())
	}
	if formula == nil {
		return ""
	}
	isShared := formula.attr("t") == "shared"
	if isShared && formula.text() != "" {
		s.retain(mapEntryBytes + len(formula.attr("si")))
		s.sharedFormulas[formula.attr("si")] = at
	}
	if !s.lacksResult(element) {
		return ""
	}
	if origin, found := s.sharedFormulas[formula.attr("si")]; found && isShared && origin != at {
		return note("formula filled from " + origin.String())
	}
	if formula.attr("t") == "array" {
		_, end, _ := strings.Cut(formula.attr("ref"), ":")
		if last, ok := parseAddress(end); ok && last != at {
			s.addArray(at, last)
			return "=" + formula.text() + " " + note("fills "+at.String()+":"+last.String())
		}
	}
	return "=" + formula.text()
}

// lacksResult reports whether a cell that belongs to a formula has no calculated value. A formula that has calculated the
// empty text has an empty value, whereas one that was never calculated has none.
func (s *sheetReader) lacksResult(element *node) bool {
	value := element.child("v")
	if value == nil {
		return element.child("is") == nil
	}
	if value.text() == "" {
		return element.attr("t") != "str" && element.attr("t") != "inlineStr"
	}
	isSharedString := element.attr("t") == "s" // the value is an index
	return value.text() == "0" && s.isUncalculated && !isSharedString
}

// addArray records the range of an array formula that has no stored result.
func (s *sheetReader) addArray(first, last address) {
	const entryBytes = 48
	lastColumn := min(last.column, maxColumns)
	if missing := lastColumn + 1 - len(s.arrays); missing > 0 {
		s.retain(missing * entryBytes)
		s.arrays = append(s.arrays, make([]arrayFormula, missing)...)
	}
	for column := first.column; column <= lastColumn; column++ {
		s.arrays[column] = arrayFormula{origin: first, lastRow: last.row}
		s.usage.built++ // a small file can have a million formulas that each cover every column
	}
}

// isInArray reports whether a cell is in a range that [sheetReader.addArray] has recorded.
func (s *sheetReader) isInArray(at address) bool {
	if at.column >= len(s.arrays) {
		return false
	}
	array := s.arrays[at.column]
	return array.origin.row <= at.row && at.row <= array.lastRow
}
