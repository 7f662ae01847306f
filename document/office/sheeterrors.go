package office

import (
	"math"
	"slices"
)

// Excel stores an error that older versions lack, such as #SPILL!, as #VALUE!. The cell's attribute "vm" then leads through
// the workbook's metadata to a "rich value" with the real error. A picture or a linked record in a cell is stored in the same way.

// richErrorNames maps the errorType of a rich value to the text that Excel shows.
var richErrorNames = map[string]string{
	"8":  "#SPILL!",
	"9":  "#CONNECT!",
	"10": "#BLOCKED!",
	"11": "#UNKNOWN!",
	"12": "#FIELD!",
	"13": "#CALC!",
	"19": "#TIMEOUT!",
}

// richError returns the error of a cell that has the attribute "vm", or "" if its rich value is something else.
func (b *workbookReader) richError(vm string) string {
	if b.richErrors == nil {
		b.readRichErrors()
	}
	return b.richErrors[integer(vm, 0, math.MaxInt32)]
}

func (b *workbookReader) readRichErrors() {
	b.richErrors = map[int]string{}
	metadata := b.main.linked("sheetMetadata")
	names := richValueErrors(b.main)
	if len(names) == 0 || !metadata.exists() {
		return
	}
	metadata.visit(func(root *node) {
		const richType = "XLRICHVALUE"
		isRich := func(element *node) bool { return element.attr("name") == richType }
		typeNumber := 1 + slices.IndexFunc(root.child("metadataTypes").all("metadataType"), isRich)
		var blocks []*node
		for _, future := range root.all("futureMetadata") {
			if isRich(future) {
				blocks = future.all("bk")
			}
		}
		for i, entry := range root.child("valueMetadata").all("bk") {
			reference := entry.child("rc")
			at := integer(reference.attr("v"), 0, len(blocks))
			if at == len(blocks) || integer(reference.attr("t"), 0, math.MaxInt32) != typeNumber {
				continue
			}
			value := blocks[at].child("extLst", "ext", "rvb")
			if name := names[integer(value.attr("i"), 0, math.MaxInt32)]; value != nil && name != "" {
				b.retain(mapEntryBytes)
				b.richErrors[i+1] = name
			}
		}
	})
}

// richValueErrors returns the errors among a workbook's rich values, by the value's index.
func richValueErrors(main *part) map[int]string {
	structures := main.linked("rdRichValueStructure")
	values := main.linked("rdRichValue")
	if !structures.exists() || !values.exists() {
		return nil
	}
	names := map[int]string{}
	structures.visit(func(root *node) {
		// Each structure lists the keys of its values, in any order. positions holds that of errorType, or -1.
		var positions []int
		for _, structure := range root.all("s") {
			positions = append(positions, slices.IndexFunc(structure.all("k"), func(key *node) bool {
				return structure.attr("t") == "_error" && key.attr("n") == "errorType"
			}))
		}
		values.visit(func(root *node) {
			for i, value := range root.all("rv") {
				structure := integer(value.attr("s"), 0, len(positions))
				fields := value.all("v")
				if structure < len(positions) && positions[structure] >= 0 && positions[structure] < len(fields) {
					main.reader.retain(mapEntryBytes)
					names[i] = richErrorNames[fields[positions[structure]].text()]
				}
			}
		})
	})
	return names
}
