package office

import (
	"bytes"
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

const (
	// maxEmptyRows is the most consecutive empty rows that are written as empty lines.
	maxEmptyRows = 10
	// maxFormulas limits the formulas without a result that are shown for one sheet.
	maxFormulas = 100_000
)

// sheet is a worksheet and the name of its entry.
type sheet struct {
	name, entry string
	hidden      bool
}

// workbook writes each sheet of an Excel file as CSV, with its values as they are displayed.
func (r *reader) workbook(ctx context.Context, main string) error {
	sheets, uncalculated, err := r.sheets(ctx, main)
	if err != nil {
		return err
	}
	stringLengths, err := r.chargeForLibrary(ctx, main)
	if err != nil {
		return err
	}
	// With equal limits, the library uses no temporary files. The format "short date" depends on the reader's system.
	book, err := excelize.OpenReader(bytes.NewReader(r.data), excelize.Options{
		UnzipSizeLimit: maxUnpacked, UnzipXMLSizeLimit: maxUnpacked, ShortDatePattern: "yyyy-mm-dd",
	})
	if err != nil {
		return errDamaged
	}
	defer func() { _ = book.Close() }()
	for _, one := range sheets {
		formulas, err := r.formulas(ctx, one.entry, uncalculated, &rowMeter{stringLengths: stringLengths})
		if err != nil {
			return err
		}
		if err := r.sheet(ctx, book, one, formulas); err != nil {
			return err
		}
	}
	return nil
}

// sheets returns the worksheets, without chart sheets. uncalculated reports that the program which wrote the file did not
// calculate its formulas.
func (r *reader) sheets(ctx context.Context, main string) (sheets []sheet, uncalculated bool, err error) {
	links, err := r.links(ctx, main)
	if err != nil {
		return nil, false, err
	}
	links = slices.DeleteFunc(links, func(one link) bool { return one.kind != "worksheet" })
	err = r.eachElement(ctx, main, func(element xml.StartElement) {
		if element.Name.Local == "calcPr" {
			uncalculated, _ = strconv.ParseBool(attribute(element, "fullCalcOnLoad")) // false if it is absent
		} else if element.Name.Local == "sheet" && len(sheets) < len(links) && links.target(element) != "" {
			sheets = append(sheets, sheet{attribute(element, "name"), links.target(element), strings.Contains(attribute(element, "state"), "idden")})
		}
	})
	names := map[string]bool{}
	for _, one := range sheets { // the library finds a sheet by its name, and would read the first one again
		if names[strings.ToLower(one.name)] {
			return nil, false, errDamaged
		}
		names[strings.ToLower(one.name)] = true
	}
	return sheets, uncalculated, err
}

// formula is the text of a cell that has no stored result. Its column counts from 1.
type formula struct {
	column int
	text   string
}

// formulas returns the formulas of a sheet that have no result, by row. For example, openpyxl stores none, and XlsxWriter
// stores 0. Showing such a cell as empty or as 0 would mislead the model. It also passes the sheet to meter.
func (r *reader) formulas(ctx context.Context, entry string, uncalculated bool, meter *rowMeter) (map[int][]formula, error) {
	found, count := map[int][]formula{}, 0
	var cell, kind, within, text, value string
	hasFormula := false
	return found, r.walk(ctx, entry, func(token xml.Token) error {
		switch token := token.(type) {
		case xml.StartElement:
			if within = token.Name.Local; within == "c" {
				cell, kind, text, value, hasFormula = attribute(token, "r"), attribute(token, "t"), "", "", false
			}
			hasFormula = hasFormula || within == "f"
		case xml.CharData:
			switch within {
			case "f":
				text = string(token)
			case "v":
				value = string(token)
			}
		case xml.EndElement:
			lacksResult := value == "" && kind != "str" && kind != "inlineStr" || value == "0" && uncalculated
			if within = ""; token.Name.Local == "c" && hasFormula && lacksResult && count < maxFormulas {
				if column, row, err := excelize.CellNameToCoordinates(cell); err == nil {
					found[row], count = append(found[row], formula{column, "=" + text}), count+1
				}
			}
		}
		return meter.add(token)
	})
}

func (r *reader) sheet(ctx context.Context, book *excelize.File, one sheet, formulas map[int][]formula) error {
	title := fmt.Sprintf("\n[sheet %.100q]\n", one.name)
	if one.hidden {
		title = fmt.Sprintf("\n[hidden sheet %.100q]\n", one.name)
	}
	if err := r.write(ctx, title); err != nil {
		return err
	}
	rows, err := book.Rows(one.name)
	if err != nil {
		return errDamaged
	}
	defer func() { _ = rows.Close() }()
	for number, written := 1, 0; rows.Next() && ctx.Err() == nil; number++ {
		cells, err := rows.Columns()
		if err != nil {
			return errDamaged
		}
		for _, f := range formulas[number] {
			cells = append(cells, make([]string, max(f.column-len(cells), 0))...)
			cells[f.column-1] = f.text
		}
		if len(cells) == 0 {
			continue
		}
		gap := fmt.Sprintf("[rows %d to %d are empty]\n", written+1, number-1)
		if empty := number - written - 1; empty <= maxEmptyRows {
			gap = strings.Repeat("\n", empty)
		}
		if err := r.row(ctx, gap, cells); err != nil {
			return err
		}
		written = number
	}
	if rows.Error() != nil {
		return errDamaged
	}
	return nil
}

// row writes a line of CSV after a prefix. It writes one cell at a time, because a row's shared strings may exceed maxText.
func (r *reader) row(ctx context.Context, prefix string, cells []string) error {
	for _, cell := range cells {
		if strings.ContainsAny(cell, ",\"\r\n") {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		if err := r.write(ctx, prefix+cell); err != nil {
			return err
		}
		prefix = ","
	}
	return r.write(ctx, "\n")
}
