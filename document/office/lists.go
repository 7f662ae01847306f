package office

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/memory"
)

const (
	bullet = "- "
	// listLevels is the number of levels of a Word list, and listBytes the memory that is charged for one list or style.
	listLevels, listBytes = 9, 2 << 10
)

// lists holds the lists of a Word file and their definitions by ID, such as "num7", and the items that its paragraph styles imply.
type lists struct {
	byID   map[string]*list
	styles map[string]listItem
}

type list struct {
	levels [listLevels]listLevel
	// passed counts the items of each level beyond its start. Lists with one definition share it, and so continue each other.
	passed *[listLevels]int
}

type listLevel struct {
	// format is a value such as "lowerRoman", and label a template such as "%1.%2)".
	format, label string
	start         int
	// restarts means that the level's next item gets the number start.
	restarts bool
}

type listItem struct {
	list  string
	level int
}

// set applies an element numId or ilvl. The list 0 removes the numbering of a style.
func (i *listItem) set(element xml.StartElement) {
	if element.Name.Local == "ilvl" {
		i.level = numberOf(element, "val", listLevels-1)
	} else {
		i.list = strings.TrimLeft(fmt.Sprintf("%.10s", attribute(element, "val")), "0")
	}
}

// numberOf returns a numeric attribute within the range from 0 to limit.
func numberOf(element xml.StartElement, name string, limit int) int {
	number, _ := strconv.Atoi(attribute(element, name)) // 0 is the default
	return min(max(number, 0), limit)
}

// readLists reads the definitions of lists. If they are damaged, the items get bullets.
func (r *reader) readLists(ctx context.Context, links linkList) error {
	r.lists = lists{map[string]*list{}, map[string]listItem{}}
	current, level, style, item := &list{}, 0, "", listItem{}
	visit := func(token xml.Token) error {
		element, _ := token.(xml.StartElement)
		switch name, value := element.Name.Local, attribute(element, "val"); name {
		case "abstractNum", "num": // each has an ID of its own kind, in the attribute abstractNumId or numId
			current = &list{passed: new([listLevels]int)}
			r.lists.byID[name+attribute(element, name+"Id")] = current
		case "abstractNumId":
			*current = *cmp.Or(r.lists.byID["abstractNum"+value], current)
		case "lvl", "lvlOverride":
			level = numberOf(element, "ilvl", listLevels-1)
		case "start", "startOverride":
			current.levels[level].start = numberOf(element, "val", math.MaxInt32)
			current.levels[level].restarts = current.levels[level].restarts || name == "startOverride"
		case "numFmt":
			current.levels[level].format = value
		case "lvlText":
			current.levels[level].label = fmt.Sprintf("%.40s", value)
		case "style": // a table style has elements named start too, which must not change the last list
			current, style, item = &list{}, attribute(element, "styleId"), listItem{}
		case "basedOn":
			item = r.lists.styles[value]
		case "numId", "ilvl":
			item.set(element)
		}
		if item != r.lists.styles[style] {
			r.lists.styles[style] = item
		}
		if len(r.lists.byID)+len(r.lists.styles) > maxEntries {
			return errTooComplex
		}
		return nil
	}
	for _, name := range slices.Concat(links.ofKind("numbering"), links.ofKind("styles")) {
		if err := r.walk(ctx, name, visit); err != nil && !errors.Is(err, errDamaged) && !errors.Is(err, errTooComplex) {
			return err
		}
	}
	return memory.Charge(ctx, int64(len(r.lists.byID)+len(r.lists.styles))*listBytes)
}

// next counts an item, and returns its label, such as "2.1)", or [bullet].
func (l lists) next(item listItem) string {
	of := l.byID["num"+item.list]
	if of == nil || of.levels[item.level].format == "bullet" || of.levels[item.level] == (listLevel{}) {
		return bullet
	}
	level := &of.levels[item.level]
	if level.restarts {
		of.passed[item.level], level.restarts = 0, false
	}
	of.passed[item.level]++
	clear(of.passed[item.level+1:])
	label := level.label
	for i, outer := range of.levels[:item.level+1] {
		of.passed[i] = max(of.passed[i], 1) // "1.1" without an item "1" is followed by "2"
		label = strings.ReplaceAll(label, "%"+strconv.Itoa(i+1), formatNumber(outer.format, outer.start+of.passed[i]-1))
	}
	return strings.TrimSpace(label)
}

// formatNumber uses digits for the formats of other scripts, and for numbers whose letters would be too many.
func formatNumber(format string, n int) (text string) {
	const letters, maxLetter, maxRoman = 26, 260, 3999
	switch {
	case format == "none":
	case format == "decimalZero":
		text = fmt.Sprintf("%02d", n)
	case strings.HasSuffix(format, "erLetter") && n > 0 && n <= maxLetter: // "aa" and "bb" follow "z"
		text = strings.Repeat(string(rune('a'+(n-1)%letters)), (n-1)/letters+1)
	case strings.HasSuffix(format, "erRoman") && n > 0 && n <= maxRoman:
		values := []int{1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1}
		for i, numeral := range strings.Fields("m cm d cd c xc l xl x ix v iv i") {
			text, n = text+strings.Repeat(numeral, n/values[i]), n%values[i]
		}
	default:
		text = strconv.Itoa(n)
	}
	if strings.HasPrefix(format, "upper") {
		return strings.ToUpper(text)
	}
	return text
}
