package office

import (
	"context"
	"encoding/xml"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"

	"github.com/psych-systems/psych-go/internal/base/memory"
)

// The spreadsheet library has no limits of its own, and five bytes of XML can become a struct of 300. This file measures
// a workbook before the library reads it.
const (
	// The library keeps every entry in memory. It reads worksheets by row, but decodes the strings, styles and a few small
	// entries whole, at these numbers of bytes for each element.
	unpackedCopies, stringElementBytes, elementBytes = 3, 160, 400
	// maxDecodedBytes limits the memory for those elements. It suffices for 1.6 million distinct strings.
	maxDecodedBytes = 512 << 20
	// maxRowElements and maxRowText limit one row. A full row of formulas has 49,152 elements.
	maxRowElements, maxRowText = 4 * excelize.MaxColumns, 2 << 20
	// maxFormat limits a number format, and maxPlaceholders how often it repeats a cell's text with "@".
	maxFormat, maxPlaceholders = 512, 4
)

// chargeForLibrary charges the memory that the library needs, and returns the length of each shared string.
func (r *reader) chargeForLibrary(ctx context.Context, main string) (stringLengths []int, _ error) {
	const sharedStrings = "xl/sharedstrings.xml"
	unpacked, decoded := int64(len(r.data)), int64(0)
	for name, entry := range r.entries {
		unpacked += sizeOf(entry)
		cost := int64(elementBytes)
		switch {
		case name == sharedStrings:
			cost = stringElementBytes
		case name == main, name == "xl/styles.xml", name == "xl/calcchain.xml", name == "[content_types].xml", strings.HasSuffix(name, ".rels"),
			strings.HasPrefix(name, "xl/theme/theme"):
		default:
			continue
		}
		delete(r.opened, entry)
		err := r.walk(ctx, name, func(token xml.Token) error {
			switch token := token.(type) {
			case xml.StartElement:
				format := attribute(token, "formatCode")
				if decoded += cost; decoded > maxDecodedBytes || len(format) > maxFormat || strings.Count(format, "@") > maxPlaceholders {
					return errTooComplex
				} else if name == sharedStrings && token.Name.Local == "si" {
					stringLengths = append(stringLengths, 0)
				}
			case xml.CharData:
				if name == sharedStrings && len(stringLengths) > 0 {
					stringLengths[len(stringLengths)-1] += len(token)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	const rowBytes = maxRowElements*stringElementBytes + maxRowText*maxPlaceholders
	return stringLengths, memory.Charge(ctx, unpacked*unpackedCopies+decoded+min(rowBytes, unpacked*tokenCopies))
}

// rowMeter rejects a row that would take too much memory, such as one whose cells all share a very long string.
type rowMeter struct {
	stringLengths []int
	// depth is 0 outside a row. elements and text are the totals of the current row.
	depth, elements, text int
	// isShared reports that the current cell's value is the index of a shared string.
	isShared bool
}

func (m *rowMeter) add(token xml.Token) error {
	switch token := token.(type) {
	case xml.StartElement:
		if m.depth == 0 && token.Name.Local != "row" && token.Name.Local != "c" {
			return nil
		} else if m.depth == 0 && token.Name.Local == "row" {
			m.elements, m.text = 0, 0
		}
		if m.depth, m.elements = m.depth+1, m.elements+1; token.Name.Local == "c" {
			m.isShared = attribute(token, "t") == "s"
		}
	case xml.EndElement:
		m.depth = max(m.depth-1, 0)
	case xml.CharData:
		if i, err := strconv.Atoi(strings.TrimSpace(string(token))); m.isShared && err == nil && i >= 0 && i < len(m.stringLengths) {
			m.text += m.stringLengths[i]
		}
	}
	if m.elements > maxRowElements || m.text > maxRowText {
		return errTooComplex
	}
	return nil
}
