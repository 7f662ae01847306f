package office

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A chart stores a copy of the cells that it plots, as points with an index. The reader shows that copy as a table.

// maxLevels limits the levels of categories, and the sets of values that share them.
const maxLevels = 16

// points holds the texts of one column of that table by index.
type points map[int]string

// series is one line of a chart, or one set of its bars.
type series struct {
	name       string
	categories points
	values     points
	// source is the range of cells that has the values, as in "Sales!$B$2:$B$9".
	source string
}

type chartReader struct {
	*drawingReader
	uses1904 bool
}

func (d *drawingReader) chart(source *part, root *node) []block {
	c := &chartReader{drawingReader: &drawingReader{reader: d.reader, part: source}, uses1904: root.child("date1904").isOn()}
	chart := root.child("chart")
	blocks := c.title("Title", chart)
	for _, element := range chart.child("plotArea").elements() {
		switch {
		case strings.HasSuffix(element.name, "Chart"): // such as barChart
			blocks = append(blocks, c.plot(strings.TrimSuffix(element.name, "Chart"), c.classicSeries(element))...)
			blocks = append(blocks, c.annotations(element)...)
		case element.name == "plotAreaRegion":
			blocks = append(blocks, c.plot(element.child("series").attr("layoutId"), c.newerSeries(element, root.child("chartData")))...)
		case strings.HasSuffix(element.name, "Ax"), element.name == "axis":
			blocks = append(blocks, c.title("Axis", element)...)
			blocks = append(blocks, axisScale(element)...)
		case element.name == "layout", element.name == "spPr", element.name == "dTable", element.name == "extLst":
		default:
			blocks = append(blocks, blockOf(c.unknown(element))...)
		}
	}
	if len(blocks) == 0 {
		blocks = blockOf(c.omit(emptyChart))
	}
	source.visitLinked("chartUserShapes", func(shapes *part, root *node) {
		overlay := &drawingReader{reader: d.reader, part: shapes}
		blocks = append(blocks, overlay.shapes(root, shapeInfo{})...)
	})
	return blocks
}

// annotations returns what has been added to the series of a plot.
func (c *chartReader) annotations(plot *node) []block {
	var blocks []block
	for _, element := range plot.descendants("rich", "trendline", "errBars") {
		switch element.name {
		case "rich":
			blocks = append(blocks, block{text: "Label: " + c.plainText(element)})
		case "trendline":
			blocks = append(blocks, blockOf(c.omit(trendLine))...)
		case "errBars":
			blocks = append(blocks, blockOf(c.omit(errorBar))...)
		}
	}
	return blocks
}

// title returns the title of a chart or an axis after a label, if it has one.
func (c *chartReader) title(label string, owner *node) []block {
	if text := c.name(owner.child("title", "tx")); text != "" {
		return blockOf(label + ": " + text)
	}
	return nil
}

// axisScale returns a note if an axis displays its numbers in a larger unit, to which its title may refer.
func axisScale(element *node) []block {
	const anyLargeValue = "1e15"
	unit := element.child("dispUnits")
	divided := parseNumberFormat(element.child("numFmt").attr("formatCode")).scaleOf(anyLargeValue)
	how := ""
	switch {
	case unit.child("builtInUnit") != nil:
		how = "in " + cmp.Or(unit.child("builtInUnit").setting(), "thousands")
	case unit.child("custUnit") != nil:
		how = "divided by " + unit.child("custUnit").setting()
	case divided != unscaled:
		how = divided.String()
	default:
		return nil
	}
	return blockOf(note("the axis displays its numbers " + how + "; the values here are not scaled"))
}

// name returns a title, or the name of a series, which is either formatted text or the value of a cell.
func (c *chartReader) name(element *node) string {
	if rich := element.child("rich"); rich != nil {
		return c.plainText(rich)
	}
	var texts []string
	for _, value := range element.descendants("v") {
		texts = append(texts, value.text())
	}
	return cmp.Or(oneLine(strings.Join(texts, " ")), element.words())
}

func (c *chartReader) classicSeries(plot *node) []series {
	var plotted []series
	for _, element := range plot.descendants("ser") {
		name := c.name(element.child("tx"))
		categories := c.points(cmp.Or(element.child("cat"), element.child("xVal")))
		values := cmp.Or(element.child("val"), element.child("yVal"))
		plotted = append(plotted, series{name, categories, c.points(values), values.child("numRef", "f").text()})
		if sizes := element.child("bubbleSize"); sizes != nil {
			plotted = append(plotted, series{name + " (size)", categories, c.points(sizes), sizes.child("numRef", "f").text()})
		}
	}
	return plotted
}

// newerSeries returns the series of a type that Office 2016 added, such as a waterfall chart.
func (c *chartReader) newerSeries(plot, chartData *node) []series {
	names := map[string]string{}
	for _, element := range plot.all("series") {
		if data := element.child("dataId"); data != nil {
			names[data.val()] = c.name(element.child("tx"))
		}
	}
	var plotted []series
	for _, data := range chartData.all("data") {
		categories := c.points(data.child("strDim"))
		dimensions := data.all("numDim")
		if len(dimensions) > maxLevels {
			c.fail(errTooComplex)
		}
		for _, values := range dimensions {
			plotted = append(plotted, series{c.hold(names[data.attr("id")]), categories, c.points(values), values.child("f").text()})
		}
	}
	return plotted
}

// points returns the stored points within an element. Categories may have several levels, the innermost first, which
// are joined as in "2026 / Q1".
func (c *chartReader) points(element *node) points {
	found := points{}
	levels := element.descendants("numCache", "numLit", "strCache", "strLit", "lvl")
	if len(levels) > maxLevels {
		c.fail(errTooComplex)
		return nil
	}
	for _, level := range levels {
		code := cmp.Or(level.child("formatCode").text(), level.attr("formatCode"))
		isNumeric := strings.HasPrefix(level.name, "num") || element.name == "numDim"
		format := parseNumberFormat(code)
		for _, point := range level.all("pt") {
			text := cmp.Or(point.child("v"), point).text()
			if isNumeric {
				text = format.storedNumber(text, c.uses1904)
			}
			index := integer(point.attr("idx"), 0, math.MaxInt32)
			if inner := found[index]; inner != "" && len(levels) > 1 {
				text += " / " + inner
			}
			found[index] = c.hold(text)
			c.hasText = true
		}
	}
	return found
}

// plot returns the series of one type of chart. Adjacent series with the same categories share a table.
func (c *chartReader) plot(kind string, plotted []series) []block {
	blocks := blockOf("Type: " + kind)
	for len(plotted) > 0 && c.err == nil {
		if len(plotted[0].values) == 0 {
			blocks = append(blocks, c.seriesWithoutValues(plotted[0])...)
			plotted = plotted[1:]
			continue
		}
		count := 1
		for count < len(plotted) && len(plotted[count].values) > 0 && maps.Equal(plotted[count].categories, plotted[0].categories) {
			count++
		}
		blocks = append(blocks, c.seriesTable(plotted[:count])...)
		plotted = plotted[count:]
	}
	return blocks
}

// seriesWithoutValues describes a series whose values were not copied into the chart, as openpyxl leaves them. In a
// workbook, the model can look them up.
func (c *chartReader) seriesWithoutValues(series series) []block {
	switch {
	case series.source == "":
		return blockOf(strings.TrimSpace("Empty series " + series.name))
	case c.isWorkbook:
		return blockOf(oneLine("Series " + series.name + ": the cells " + series.source))
	}
	return blockOf(c.omit(emptyChart, "the values of", series.name, series.source))
}

func (c *chartReader) seriesTable(group []series) []block {
	header := []tableCell{{span: 1}}
	rows := map[int][]tableCell{}
	for index, category := range group[0].categories {
		rows[index] = []tableCell{{span: 1, text: category}}
	}
	for i, series := range group {
		column := i + 1
		header = append(header, tableCell{column: column, span: 1, text: cmp.Or(series.name, "Series "+strconv.Itoa(column))})
		for index, value := range series.values {
			rows[index] = append(rows[index], tableCell{column: column, span: 1, text: value})
		}
	}
	ordered := [][]tableCell{header}
	for _, index := range slices.Sorted(maps.Keys(rows)) {
		ordered = append(ordered, rows[index])
	}
	return c.table(c.alignCells(ordered))
}
