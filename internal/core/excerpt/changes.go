package excerpt

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxChanges limits the changes that are listed. The others are counted.
	maxChanges = 32
	// maxPath limits the path of one change, in bytes.
	maxPath = 100
	// anchorBytes is the length of an unchanged passage that separates two changes of a text.
	anchorBytes = 64
	// contextBytes is about how much unchanged text is quoted on each side of a change.
	contextBytes = 24
)

// A change replaces a JSON value, or a passage of a string. before is empty for an addition, and after for a removal.
type change struct{ path, before, after string }

// Changes describes how the JSON value after differs from before, with one line for each change, such as
//
//	to[1]: added "bob@acme.example"
//	body: "…we will pay 900 euros…" became "…we will pay 90 euros…"
//
// The values in those lines total at most limit bytes, and one that is shortened says so. Past requests are rebuilt with
// this function, so its wording must not change.
func Changes(before, after []byte, limit int) string {
	changes := compare("", rawjson.Decode(before), rawjson.Decode(after))
	if len(changes) == 0 {
		return "no value has changed"
	}
	listed := changes[:min(len(changes), maxChanges)]
	share := shareOf(listed, limit)
	var lines []string
	for _, c := range listed {
		lines = append(lines, c.line(share))
	}
	if len(listed) < len(changes) {
		lines = append(lines, fmt.Sprintf("%d more changes are not shown", len(changes)-len(listed)))
	}
	return strings.Join(lines, "\n")
}

// shareOf returns the length to which the longest values must be cut, so that all of them total at most limit.
func shareOf(changes []change, limit int) int {
	var lengths []int
	for _, c := range changes {
		lengths = append(lengths, len(c.before), len(c.after))
	}
	slices.Sort(lengths)
	left := limit
	for i, length := range lengths {
		if share := left / (len(lengths) - i); length > share {
			return share
		}
		left -= length
	}
	return limit
}

func (c change) line(share int) string {
	shorten := func(value string) string {
		if len(value) <= share {
			return value
		}
		return fmt.Sprintf("%s… (cut from %d bytes)", truncate.Bytes(value, share), len(value))
	}
	path := truncate.MarkedBytes(strings.TrimPrefix(c.path, "."), maxPath)
	switch {
	case c.before == "":
		return path + ": added " + shorten(c.after)
	case c.after == "":
		return path + ": removed " + shorten(c.before)
	default:
		return path + ": " + shorten(c.before) + " became " + shorten(c.after)
	}
}

// absent stands for a member or an element that only the other value has.
type absent struct{}

func compare(path string, before, after any) []change {
	if len(path) <= maxPath { // this also limits the depth
		switch before := before.(type) {
		case map[string]any:
			if after, ok := after.(map[string]any); ok {
				return compareObjects(path, before, after)
			}
		case []any:
			if after, ok := after.([]any); ok {
				return compareLists(path, before, after)
			}
		case string:
			if after, ok := after.(string); ok {
				return compareTexts(path, passage{before, 0, len(before)}, passage{after, 0, len(after)})
			}
		}
	}
	if reflect.DeepEqual(before, after) {
		return nil
	}
	return []change{{path, encode(before), encode(after)}}
}

func compareObjects(path string, before, after map[string]any) (changes []change) {
	member := func(object map[string]any, name string) any {
		if value, ok := object[name]; ok {
			return value
		}
		return absent{}
	}
	merged := maps.Clone(before)
	maps.Copy(merged, after)
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		changes = append(changes, compare(path+"."+name, member(before, name), member(after, name))...)
	}
	return changes
}

// compareLists first drops the elements with which both lists end, so that removing one element is one change.
func compareLists(path string, before, after []any) (changes []change) {
	for len(before) > 0 && len(after) > 0 && reflect.DeepEqual(before[len(before)-1], after[len(after)-1]) {
		before = before[:len(before)-1]
		after = after[:len(after)-1]
	}
	element := func(list []any, i int) any {
		if i < len(list) {
			return list[i]
		}
		return absent{}
	}
	for i := range max(len(before), len(after)) {
		changes = append(changes, compare(fmt.Sprintf("%s[%d]", path, i), element(before, i), element(after, i))...)
	}
	return changes
}

// A passage is the bytes of text from start to end.
type passage struct {
	text       string
	start, end int
}

func (p passage) size() int { return p.end - p.start }

// compareTexts finds the changed passages. If a long text was edited in two places, such as its greeting and its last
// line, something from its middle is unchanged. The parts before and after that are then compared separately.
func compareTexts(path string, before, after passage) []change {
	for before.size() > 0 && after.size() > 0 && before.text[before.start] == after.text[after.start] {
		before.start++
		after.start++
	}
	for before.size() > 0 && after.size() > 0 && before.text[before.end-1] == after.text[after.end-1] {
		before.end--
		after.end--
	}
	if before.size() == 0 && after.size() == 0 {
		return nil
	}
	inBefore, inAfter, found := findAnchor(before, after)
	if !found {
		return []change{{path, before.quote(), after.quote()}}
	}
	head := compareTexts(path, passage{before.text, before.start, inBefore}, passage{after.text, after.start, inAfter})
	tail := compareTexts(path, passage{before.text, inBefore, before.end}, passage{after.text, inAfter, after.end})
	return append(head, tail...)
}

// findAnchor returns the offsets of anchorBytes bytes that both passages have. If the text repeats itself, it takes the
// occurrence that has moved least.
func findAnchor(before, after passage) (inBefore, inAfter int, found bool) {
	if before.size() < 4*anchorBytes {
		return 0, 0, false
	}
	for _, quarter := range []int{2, 1, 3} {
		offset := before.size() * quarter / 4
		inBefore = before.start + offset
		anchor := before.text[inBefore : inBefore+anchorBytes]
		unmoved := min(after.start+offset, after.end)
		ahead := strings.Index(after.text[unmoved:after.end], anchor)
		behind := strings.LastIndex(after.text[after.start:min(unmoved+anchorBytes, after.end)], anchor)
		if behind >= 0 && (ahead < 0 || offset-behind < ahead) {
			return inBefore, after.start + behind, true
		}
		if ahead >= 0 {
			return inBefore, unmoved + ahead, true
		}
	}
	return 0, 0, false
}

// quote returns the passage as a JSON string, with some text around it.
func (p passage) quote() string {
	start := max(p.start-contextBytes, 0)
	for start > 0 && !utf8.RuneStart(p.text[start]) {
		start--
	}
	quoted := truncate.MarkedBytes(p.text[start:], p.end+contextBytes-start)
	if start > 0 {
		quoted = "…" + quoted
	}
	return encode(quoted)
}

func encode(value any) string {
	if _, ok := value.(absent); ok {
		return ""
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // the value was decoded from JSON
	return strings.TrimSuffix(text.String(), "\n")
}
