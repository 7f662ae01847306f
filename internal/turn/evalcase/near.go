package evalcase

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// Distance measures how a call differs from an entry of the same tool. The zero value means that it matches.
type Distance struct {
	// Conflicts names the arguments whose difference makes it a call about something else, such as order for 7 and 8.
	// The entry must not answer such a call.
	Conflicts []string
	// Doubts names the arguments whose difference may or may not change the meaning, such as query for "refund policy"
	// and "refund status". It omits those that the entry tolerates.
	Doubts []string
	// OtherSubject reports that the calls have different identifiers under one name. SameSubject reports that they share one.
	OtherSubject, SameSubject bool
	// Topic is how much the texts that are not rewordings differ, from 0 to 1 for each.
	Topic float64
	// Detail counts the differences that are not conflicts. Text that shares words counts less.
	Detail float64
}

// agreement classifies the difference in one argument.
type agreement int

const (
	harmless agreement = iota
	doubtful
	conflicting
)

// Distance compares a call's arguments with c's. tool is the definition of c's tool. For example,
// {"order":7,"verbose":true} has neither a conflict nor a doubt with the entry {"order":7,"note":"check"}.
func (c Call) Distance(tool Tool, arguments []byte) (d Distance) {
	differences := c.differences(arguments)
	if len(differences) == 0 {
		return d
	}
	recorded := gjson.Parse(string(c.Arguments))
	given := gjson.ParseBytes(arguments)
	d.SameSubject = slices.ContainsFunc(scan(recorded).identifiers, scan(given).has)
	m := matcher{tool: tool, onlyRemarks: hasOnlyRemarks(recorded) && hasOnlyRemarks(given)}
	for _, difference := range differences {
		name := nameOf(difference.path)
		both := isGiven(difference.recorded) && isGiven(difference.given)
		compare := m.compareWithAbsent
		if both {
			compare = m.compareValues
		}
		result := compare(name, difference)
		unlike := 1 - overlap(scan(difference.recorded), scan(difference.given))
		if result == conflicting {
			d.Conflicts = append(d.Conflicts, difference.path)
			if both && (name.isIdentifier() || difference.given.Type == gjson.Number) {
				d.OtherSubject = true
			}
			continue
		}
		d.Detail += 0.5 + unlike/2
		if result == doubtful {
			d.Topic += unlike
			if !c.tolerates(difference.path) {
				d.Doubts = append(d.Doubts, difference.path)
			}
		}
	}
	d.Conflicts = sortedSet(d.Conflicts)
	d.Doubts = sortedSet(d.Doubts)
	return d
}

func sortedSet(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

// tolerates reports whether c.Tolerate has a path, or the object that contains it.
func (c Call) tolerates(path string) bool {
	return slices.ContainsFunc(c.Tolerate, func(listed string) bool {
		return listed == path || strings.HasPrefix(path+".", dotted(listed)+".")
	})
}

func isGiven(value gjson.Result) bool {
	return value.Type != gjson.Null && (value.Type != gjson.String || value.Str != "")
}

func hasOnlyRemarks(arguments gjson.Result) bool {
	for name := range membersOf(arguments) {
		if !nameOf(name).isRemark() {
			return false
		}
	}
	return true
}

// matcher classifies the differences between two calls of a tool.
type matcher struct {
	tool Tool
	// onlyRemarks means that the calls have no other arguments. In {"comment":"late"}, the comment is what is searched for.
	onlyRemarks bool
}

// compareValues classifies two different values of one argument.
func (m matcher) compareValues(name argumentName, d difference) agreement {
	schema, _ := m.tool.property(d.path)
	recorded := scan(d.recorded)
	given := scan(d.given)
	switch {
	case d.recorded.Type != gjson.JSON && d.given.Type != gjson.JSON && literal(d.recorded) == literal(d.given):
		return harmless // 7 and "7"
	case name.isSize(), name.isPresentation() && d.recorded.IsArray():
		return doubtful
	case name.isIdentifier(), d.recorded.Type != gjson.String, d.given.Type != gjson.String, restricts(schema):
		return conflicting
	case name.isRemark() && !m.onlyRemarks:
		return harmless
	case !slices.Equal(recorded.identifiers, given.identifiers), !slices.Equal(sortedSet(recorded.conditions), sortedSet(given.conditions)):
		return conflicting
	case given.rewords(recorded):
		return harmless
	case len(recorded.words) == 1 && len(given.words) == 1 && !name.isSearch():
		return conflicting // "open" and "closed" are an enum, even if the schema does not say so
	}
	return doubtful
}

// compareWithAbsent classifies an argument that only one of the calls has.
func (m matcher) compareWithAbsent(name argumentName, d difference) agreement {
	value := d.given
	if !isGiven(value) {
		value = d.recorded
	}
	schema, required := m.tool.property(d.path)
	standard := schema.Get("default")
	isFirstPosition := value.Num == 0 || (value.Num == 1 && name.last() == "page")
	switch {
	case !isGiven(value), standard.Exists() && equalJSON(standard, value), value.Type == gjson.JSON && len(value.Get("@values").Array()) == 0:
		return harmless
	case required:
		return conflicting
	case name.isSize() && value.Type == gjson.Number, name.isPresentation(), name.isRemark() && !m.onlyRemarks && !restricts(schema),
		strings.EqualFold(value.Str, "asc"), strings.EqualFold(value.Str, "desc"),
		value.Type == gjson.Number && name.isPosition() && isFirstPosition:
		return harmless
	case name.isIdentifier(), value.Type == gjson.Number, standard.Exists() && (value.IsBool() || restricts(schema)):
		return conflicting
	}
	return doubtful
}

func literal(value gjson.Result) string {
	if value.Type == gjson.String {
		return value.Str
	}
	return value.Raw
}

// restricts reports whether a schema prescribes a string's form, so that it is not free text.
func restricts(schema gjson.Result) bool {
	return slices.ContainsFunc([]string{"enum", "const", "format", "pattern"}, func(key string) bool { return schema.Get(key).Exists() }) ||
		slices.ContainsFunc(slices.Concat(schema.Get("anyOf").Array(), schema.Get("oneOf").Array(), schema.Get("items").Array()), restricts)
}
