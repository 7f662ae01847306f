package office

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A format such as `#,##0,` displays 1234567 as 1,235, usually under a heading such as "USD in thousands". The text has
// the stored value, so without a note a reader would apply the heading to that.

// scale is how a format changes the size of the number that it displays. A positive scale counts divisions by 1,000.
type scale int8

const (
	unscaled scale = 0
	// anyScale is for text and zero, which read the same at every scale.
	anyScale scale = -1
	// otherScale is for a division that is combined with a literal decimal point, as in `0\.0,`.
	otherScale scale = -2
)

func (s scale) String() string {
	if s == otherScale {
		return "in a larger unit"
	}
	return "divided by 1" + strings.Repeat(",000", int(s))
}

// scaleOf returns the scale at which a format displays a stored value.
func (f *numberFormat) scaleOf(stored string) scale {
	const maxThousands = 10
	value, err := strconv.ParseFloat(strings.TrimSpace(stored), 64)
	if err != nil || value == 0 {
		return anyScale
	}
	s := f.sectionFor(value)
	switch {
	case s.thousands == 0, !s.hasNumber, startsWithDigit.MatchString(s.suffix): // `0,",000"` only rounds
		return unscaled
	case s.hasLiteralWithin(), s.thousands > maxThousands:
		return otherScale
	}
	return scale(s.thousands) //nolint:gosec // maxThousands fits
}

// cellRange is a rectangle of cells.
type cellRange struct{ first, last address }

func (r cellRange) String() string {
	if r.first == r.last {
		return r.first.String()
	}
	return r.first.String() + ":" + r.last.String()
}

// writeScales names the cells that the sheet displays at another scale than that of their values.
func (s *sheetReader) writeScales() {
	const maxRanges = 50
	byScale := s.scaledColumns()
	for _, scale := range slices.Sorted(maps.Keys(byScale)) {
		ranges := joinColumns(byScale[scale])
		var names []string
		for _, named := range ranges[:min(len(ranges), maxRanges)] {
			names = append(names, named.String())
		}
		list := strings.Join(names, ", ")
		if len(ranges) > maxRanges {
			list += " and further cells"
		}
		s.writeText("\n" + note("the sheet displays the numbers in "+list+" "+scale.String()+"; the values below are not scaled"))
	}
}

// scaledColumns returns the ranges within one column whose numbers have the same scale, unless they are unscaled.
func (s *sheetReader) scaledColumns() map[scale][]cellRange {
	type openRange struct {
		scale scale
		index int
	}
	byScale := map[scale][]cellRange{}
	byColumn := map[int]openRange{}
	for _, cell := range s.cells {
		open, isOpen := byColumn[cell.column]
		switch {
		case cell.scale == anyScale:
		case cell.scale == unscaled:
			delete(byColumn, cell.column)
		case isOpen && open.scale == cell.scale:
			byScale[cell.scale][open.index].last = cell.address
		default:
			s.charge(&s.usage.unwritten, cellBytes)
			byColumn[cell.column] = openRange{cell.scale, len(byScale[cell.scale])}
			byScale[cell.scale] = append(byScale[cell.scale], cellRange{cell.address, cell.address})
		}
	}
	return byScale
}

// joinColumns joins the ranges in adjacent columns that have the same rows.
func joinColumns(ranges []cellRange) []cellRange {
	slices.SortFunc(ranges, func(a, b cellRange) int { return cmp.Or(a.first.compare(b.first), a.last.compare(b.last)) })
	joined := ranges[:1]
	for _, next := range ranges[1:] {
		previous := &joined[len(joined)-1]
		hasSameRows := previous.first.row == next.first.row && previous.last.row == next.last.row
		if hasSameRows && previous.last.column+1 == next.first.column {
			previous.last = next.last
		} else {
			joined = append(joined, next)
		}
	}
	return joined
}
