package office

import (
	"math"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// listLevels is the number of levels that a list has in Word and in PowerPoint.
	listLevels = 9
	// listBytes is the memory that is charged for one list.
	listBytes = 2 << 10
)

// lists holds the lists of a Word file by ID. A file does not store the numbers of items, so they are counted here.
type lists map[string]*list

type list struct {
	levels [listLevels]listLevel
	// counts holds the state of each level. Lists with one definition share it, and so continue each other.
	counts *[listLevels]levelCount
}

type levelCount struct {
	// items is the number of items since the level last started.
	items int
	// If isOverridden is set, a list has restarted the level at the number start. The other lists that share the level
	// then continue from that number too.
	start        int
	isOverridden bool
}

// number returns the number of the latest item, given the level's own start.
func (c levelCount) number(start int) int {
	if c.isOverridden {
		start = c.start
	}
	return start + c.items - 1
}

type listLevel struct {
	// format is a value such as "lowerRoman".
	format string
	// label is a template such as "%1.%2)", or the label of a bullet.
	label string
	start int
	// restarts means that the level's next item gets the number start.
	restarts bool
	// isLegal means that the label shows all levels in digits.
	isLegal bool
	// isHidden means that the label is hidden text.
	isHidden bool
	// restartAfter is the innermost level, from "1", whose items restart this one. "0" is none, and "" is every outer level.
	restartAfter string
	// style is the ID of the paragraph style that has this level.
	style string
}

// readLists reads the lists of a Word file. If their definitions are damaged, all items get bullets.
func readLists(main *part) lists {
	byID := lists{}
	main.visitLinked("numbering", func(numbering *part, root *node) {
		r := numbering.reader
		r.retain(len(root.children) * listBytes)
		if r.err != nil {
			return
		}
		definitions := listDefinitions(root)
		for _, element := range root.all("num") {
			numbered := list{counts: new([listLevels]levelCount)}
			if definition := definitions[element.child("abstractNumId").val()]; definition != nil {
				numbered = *definition
			}
			for _, override := range element.all("lvlOverride") {
				level := &numbered.levels[integer(override.attr("ilvl"), 0, listLevels-1)]
				if replacement := override.child("lvl"); replacement != nil {
					*level = readLevel(replacement)
				}
				if start := override.child("startOverride"); start != nil {
					level.start = integer(start.val(), 0, math.MaxInt32)
					level.restarts = true
				}
			}
			byID[element.attr("numId")] = &numbered
		}
	})
	return byID
}

// listDefinitions returns the definitions on which lists are based, by ID.
func listDefinitions(root *node) lists {
	byID := lists{}
	byStyle := lists{}
	for _, element := range root.all("abstractNum") {
		numbered := &list{counts: new([listLevels]levelCount)}
		for _, level := range element.all("lvl") {
			numbered.levels[integer(level.attr("ilvl"), 0, listLevels-1)] = readLevel(level)
		}
		byID[element.attr("abstractNumId")] = numbered
		byStyle[element.child("styleLink").val()] = numbered
	}
	for _, element := range root.all("abstractNum") { // a definition may only refer to that of a style
		if style := element.child("numStyleLink").val(); style != "" {
			byID[element.attr("abstractNumId")] = byStyle[style]
		}
	}
	return byID
}

func readLevel(element *node) listLevel {
	const maxLabel = 100
	level := listLevel{
		format:       levelFormat(element.child("numFmt")),
		label:        truncate.Marked(element.child("lvlText").val(), maxLabel),
		start:        integer(element.child("start").val(), 0, math.MaxInt32),
		isLegal:      element.child("isLgl").isOn(),
		isHidden:     element.child("rPr", "vanish").isOn(),
		restartAfter: element.child("lvlRestart").setting(),
		style:        element.child("pStyle").setting(),
	}
	if level.format == "bullet" {
		level.label = bulletLabel(level.label, element.child("rPr", "rFonts").attr("ascii"))
	}
	return level
}

// levelFormat returns the name of a level's format. A custom format has none, but an example such as "001, 002, 003, ...".
func levelFormat(element *node) string {
	if element.val() == "custom" {
		return truncate.Marked(element.attr("format"), maxSetting)
	}
	return element.setting()
}

// levelOf returns the level of a paragraph in its list. A style need not name its level if the level names the style.
func (l lists) levelOf(format wordFormat) int {
	if list := l[format.list]; list != nil && format.listLevel == "" && format.listStyle != "" {
		for i, level := range list.levels {
			if level.style == format.listStyle {
				return i
			}
		}
	}
	return integer(format.listLevel, 0, listLevels-1)
}

// count counts an item, and restarts the inner levels.
func (l *list) count(depth int) {
	if level := &l.levels[depth]; level.restarts {
		l.counts[depth] = levelCount{start: level.start, isOverridden: true}
		level.restarts = false
	}
	l.counts[depth].items++
	for inner := depth + 1; inner < listLevels; inner++ {
		after := l.levels[inner].restartAfter
		if after == "" || depth < integer(after, 0, listLevels) {
			l.counts[inner] = levelCount{}
		}
	}
}

// nextLabel counts an item, and returns its label, such as "2.1)" or [bullet]. It returns "" for a paragraph outside any list.
func (w *wordReader) nextLabel(id string, depth int) string {
	if id == "" || id == "0" { // the list 0 removes the numbering of a style
		return ""
	}
	list := w.lists[id]
	if list == nil || list.levels[depth] == (listLevel{}) {
		return bullet
	}
	list.count(depth)
	level := list.levels[depth]
	if level.format == "bullet" {
		return level.label
	}
	label := level.label
	for i, outer := range list.levels[:depth+1] {
		list.counts[i].items = max(list.counts[i].items, 1) // "1.1" without an item "1" is followed by "2"
		if level.isLegal {
			outer.format = "decimal"
		}
		if place := "%" + strconv.Itoa(i+1); strings.Contains(label, place) {
			label = strings.ReplaceAll(label, place, w.itemNumber(outer.format, list.counts[i].number(outer.start)))
		}
	}
	label = strings.TrimSpace(label)
	if level.isHidden && label != "" {
		return hiddenMark.open + label + hiddenMark.close
	}
	return label
}
