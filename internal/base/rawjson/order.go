package rawjson

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// OrderOf describes how written orders the members of its objects differently from canonical, which is the same JSON
// value. [Reorder] applies the description to canonical. It is "" if the orders are the same.
//
// The description is stored, so its form must not change. It numbers the objects of canonical by their opening braces,
// from 0. Each object that differs has one entry, which lists the positions of its members in the written order. For
// example, if canonical is {"a":{"x":1,"y":2},"b":3} and written is {"b":3,"a":{"y":2,"x":1}}, it is "0:1,0 1:1,0".
func OrderOf(canonical, written []byte) string {
	var finder orderFinder
	finder.visit(canonical, written)
	return string(finder.entries)
}

type orderFinder struct {
	// objects counts the objects that were visited.
	objects int
	entries []byte
}

// visit compares two texts of one value. Both are valid, so it ignores the errors of reading them.
func (f *orderFinder) visit(canonical, written []byte) {
	switch FirstByte(canonical) {
	case '{':
		f.visitObject(canonical, written)
	case '[':
		var counterparts [][]byte
		_ = EachElement(written, func(element []byte) { counterparts = append(counterparts, element) })
		_ = EachElement(canonical, func(element []byte) {
			if len(counterparts) > 0 {
				f.visit(element, counterparts[0])
				counterparts = counterparts[1:]
			}
		})
	}
}

func (f *orderFinder) visitObject(canonical, written []byte) {
	number := f.objects
	f.objects++
	count := 0
	_ = EachMember(canonical, func(_, _ []byte) { count++ })
	if count == 0 {
		return
	}
	positions := make(map[string]int, count)
	_ = EachMember(canonical, func(name, _ []byte) {
		position := len(positions)
		positions[string(name)] = position
	})
	order := make([]int, 0, count)
	counterparts := make([][]byte, count)
	_ = EachMember(written, func(name, value []byte) {
		position := positions[string(name)]
		order = append(order, position)
		counterparts[position] = value
	})
	if !slices.IsSorted(order) {
		f.addEntry(number, order)
	}
	_ = EachMember(canonical, func(name, value []byte) { f.visit(value, counterparts[positions[string(name)]]) })
}

func (f *orderFinder) addEntry(number int, order []int) {
	if len(f.entries) > 0 {
		f.entries = append(f.entries, ' ')
	}
	f.entries = strconv.AppendInt(f.entries, int64(number), 10)
	separator := byte(':')
	for _, position := range order {
		f.entries = strconv.AppendInt(append(f.entries, separator), int64(position), 10)
		separator = ','
	}
}

// Reorder returns canonical with its members in an order that [OrderOf] has described. It only moves members, so the
// result is always the same JSON value. An entry that does not fit its object leaves that object as it is, and so does
// invalid JSON.
func Reorder(canonical []byte, order string) []byte {
	if order == "" || !Valid(canonical) {
		return canonical
	}
	r := reorderer{in: cursor{data: canonical}, out: make([]byte, 0, len(canonical)), orders: map[int]string{}}
	for entry := range strings.FieldsSeq(order) {
		text, positions, _ := strings.Cut(entry, ":")
		if number, err := strconv.Atoi(text); err == nil {
			r.orders[number] = positions
		}
	}
	r.value()
	return r.out
}

type reorderer struct {
	in cursor
	// out has the capacity for the whole result, so slices of it stay valid while it grows.
	out []byte
	// orders holds the lists of positions by the number of their object.
	orders map[int]string
	// objects counts the objects that were read.
	objects int
}

// value copies one value to the output, and reorders its objects.
func (r *reorderer) value() {
	switch {
	case r.copyMark('{'):
		r.members()
	case r.copyMark('['):
		for !r.copyMark(']') {
			r.value()
			r.copyMark(',')
		}
	default:
		scalar, _ := r.in.value() // the text is valid
		r.out = append(r.out, scalar...)
	}
}

// members copies the rest of an object whose opening brace was copied.
func (r *reorderer) members() {
	positions, isReordered := r.orders[r.objects]
	r.objects++
	first := len(r.out)
	var members [][]byte
	for !r.copyMark('}') {
		start := len(r.out)
		r.value()
		r.copyMark(':')
		r.value()
		if isReordered {
			members = append(members, r.out[start:])
		}
		r.copyMark(',')
	}
	if isReordered {
		copy(r.out[first:], bytes.Join(permute(members, positions), []byte(",")))
	}
}

// copyMark copies a punctuation mark if it comes next, and reports whether it did.
func (r *reorderer) copyMark(mark byte) bool {
	if !r.in.pass(mark) {
		return false
	}
	r.out = append(r.out, mark)
	return true
}

// permute returns members in the order of a list such as "2,0,1". It returns them unchanged unless the list names each
// position exactly once.
func permute(members [][]byte, positions string) [][]byte {
	ordered := make([][]byte, 0, len(members))
	taken := make([]bool, len(members))
	for field := range strings.SplitSeq(positions, ",") {
		position, err := strconv.Atoi(field)
		if err != nil || position < 0 || position >= len(members) || taken[position] {
			return members
		}
		taken[position] = true
		ordered = append(ordered, members[position])
	}
	if len(ordered) < len(members) {
		return members
	}
	return ordered
}
