package output_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/turn/output"
)

// recorded replaces invalid UTF-8 as the journal does. Offsets refer to this form.
func recorded(text string) string { return string([]rune(text)) }

func TestShow_KeepsHeadAndTail(t *testing.T) {
	var text strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&text, "line %04d\n", i)
	}
	shown, cut := output.Show(text.String(), "call_1", output.Limits{})
	const between = "line 0818\n[37720 of 50000 bytes in 3772 lines are left out here; read_tool_output with handle \"call_1\" reads them, from offset 8190 on, or searches with grep]\nline 4591\n"
	if !cut || !strings.HasPrefix(shown, "line 0000\n") || !strings.HasSuffix(shown, "line 4999\n") || !strings.Contains(shown, between) {
		t.Errorf("cut is %v, and around the cut is %q", cut, shown[8100:8400])
	}
	oneLine := strings.Repeat("ä", 40_000)
	shown, cut = output.Show(oneLine, "call_1", output.Limits{Above: 100, Head: 11, Tail: 5})
	if want := "äääää\n[79986 of 80000 bytes in 1 line are left out here; read_tool_output with handle \"call_1\" reads them, from offset 10 on, or searches with grep]\nää"; !cut || shown != want {
		t.Errorf("cut is %v, and %q is shown", cut, shown)
	}
}

func TestShow_KeepsShortResultWhole(t *testing.T) {
	for _, text := range []string{"", "short", strings.Repeat("x", 32<<10), strings.Repeat("\n", 32<<10)} {
		if shown, cut := output.Show(text, "h", output.Limits{}); cut || shown != text {
			t.Errorf("of %d bytes %d are shown", len(text), len(shown))
		}
	}
	nearly := strings.Repeat("x", 100)
	if shown, cut := output.Show(nearly, "h", output.Limits{Above: 10, Head: 20, Tail: 20}); cut || shown != nearly {
		t.Errorf("%q is shown", shown)
	}
	if shown, cut := output.Show("a\xff\xfeb", "h", output.Limits{}); cut || shown != "a\ufffd\ufffdb" {
		t.Errorf("%q is shown", shown)
	}
}

// anyText generates text with short and long lines, multibyte characters and invalid UTF-8.
var anyText = rapid.Map(rapid.SliceOf(rapid.OneOf(
	rapid.String(),
	rapid.SampledFrom([]string{"\n", "\r\n", "\xff", "\xe4\xb8", "\U0001F50E", strings.Repeat("x", 700), strings.Repeat("工", 300), "needle"}),
)), func(parts []string) string { return strings.Join(parts, "") })

func TestShow_ExcerptIsBoundedAndVerbatim(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := recorded(anyText.Draw(t, "text"))
		limits := output.Limits{
			Above: rapid.IntRange(1, 400).Draw(t, "above"), Head: rapid.IntRange(1, 300).Draw(t, "head"), Tail: rapid.IntRange(1, 300).Draw(t, "tail"),
		}
		handle := rapid.String().Draw(t, "handle")
		shown, cut := output.Show(text, handle, limits)
		bound := limits.Head + limits.Tail + 160 + len(strconv.Quote(handle))
		if len(shown) > len(text) || len(shown) > max(limits.Above, bound) || !utf8.ValidString(shown) {
			t.Fatalf("%d bytes of %d are shown", len(shown), len(text))
		}
		if !cut {
			if shown != text {
				t.Fatalf("%q is shown as %q", text, shown)
			}
			return
		}
		marker := regexp.MustCompile(`\n?\[(\d+) of (\d+) bytes in \d+ lines? are left out here; .*, from offset (\d+) on, or searches with grep\]\n`)
		for _, place := range marker.FindAllStringSubmatchIndex(shown, -1) {
			number := func(group int) int { n, _ := strconv.Atoi(shown[place[2*group]:place[2*group+1]]); return n }
			left, size, offset := number(1), number(2), number(3)
			head, tail := shown[:place[0]], shown[place[1]:]
			if size == len(text) && offset+left+len(tail) == size && strings.HasSuffix(text, tail) && (text[:offset] == head || text[:offset] == head+"\n") {
				return
			}
		}
		t.Fatalf("%q is shown as %q", text, shown)
	})
}

// header matches the first line of a response.
var header = regexp.MustCompile(`^\[.*; (?:this is the end|continue with offset (\d+))\]\n`)

// splitResponse returns a response's body and the next offset, which is negative at the end.
func splitResponse(t interface{ Fatalf(string, ...any) }, answer string) (text string, next int) {
	parts := header.FindStringSubmatch(answer)
	if parts == nil {
		t.Fatalf("the response has no header: %.200q", answer)
	}
	next = -1
	if parts[1] != "" {
		next, _ = strconv.Atoi(parts[1])
	}
	return answer[len(parts[0]):], next
}

func TestRead_PagingReturnsWholeResult(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		whole := anyText.Draw(t, "whole")
		limit := rapid.IntRange(0, 900).Draw(t, "limit")
		var read strings.Builder
		for offset := 0; offset >= 0; {
			answer, err := output.Read(whole, output.Request{Handle: "h", Offset: offset, Limit: limit})
			if err != nil {
				t.Fatal(err)
			}
			text, next := splitResponse(t, answer)
			if limit >= utf8.UTFMax && len(text) > limit || len(text) > 16<<10 || !utf8.ValidString(text) || next >= 0 && next <= offset {
				t.Fatalf("from %d on %d bytes are read, to %d", offset, len(text), next)
			}
			read.WriteString(text)
			offset = next
		}
		if read.String() != recorded(whole) {
			t.Fatalf("%q is read as %q", whole, read.String())
		}
	})
}

func TestRead_GrepPagingFindsEachLineOnce(t *testing.T) {
	word := rapid.SampledFrom([]string{"needle", "hay", "工", "", " ", "needle needle"})
	rapid.Check(t, func(t *rapid.T) {
		lines := rapid.SliceOf(rapid.Map(rapid.SliceOfN(word, 0, 12), func(words []string) string { return strings.Join(words, " ") })).Draw(t, "lines")
		whole := strings.Join(lines, rapid.SampledFrom([]string{"\n", "\r\n"}).Draw(t, "ending"))
		grep := rapid.SampledFrom([]string{"needle", "^hay", "工$", `needle\b.*needle`, "nothing"}).Draw(t, "grep")
		limit := rapid.IntRange(1, 600).Draw(t, "limit")
		var want, got []string
		for i, line := range lines {
			if regexp.MustCompile(grep).MatchString(line) {
				want = append(want, fmt.Sprintf("%d: %s", i+1, line))
			}
		}
		for offset := 0; offset >= 0; {
			answer, err := output.Read(whole, output.Request{Handle: "h", Offset: offset, Limit: limit, Grep: grep})
			if err != nil {
				t.Fatal(err)
			}
			text, next := splitResponse(t, answer)
			if next >= 0 && next <= offset {
				t.Fatalf("from %d on is searched to %d", offset, next)
			}
			for _, line := range regexp.MustCompile(`(?m)^(\d+) @(\d+): (.*)$`).FindAllStringSubmatch(text, -1) {
				if at, _ := strconv.Atoi(line[2]); !strings.HasPrefix(whole[at:], line[3]) || at > 0 && whole[at-1] != '\n' {
					t.Fatalf("%q is not at %d", line[3], at)
				}
				got = append(got, line[1]+": "+line[3])
			}
			offset = next
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Fatalf("of %q are found %q, and not %q", whole, got, want)
		}
	})
}

// Each match in a long line must appear whole and be counted once, wherever it lies and however the search is paged.
func TestRead_GrepFindsEveryMatchInLongLine(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		gaps := rapid.SliceOfN(rapid.IntRange(0, 700), 1, 60).Draw(t, "gaps")
		var line strings.Builder
		for i, gap := range gaps {
			fmt.Fprintf(&line, `%s"id":%d,`, strings.Repeat("ä", gap), i)
		}
		line.WriteString(strings.Repeat("x", 600))
		request := output.Request{Handle: "h", Grep: `"id":\d+,`}
		request.Limit = rapid.IntRange(0, 5000).Draw(t, "limit")
		request.Context = rapid.IntRange(0, 3).Draw(t, "context")
		var shown string
		counted := 0
		for request.Offset >= 0 {
			answer, err := output.Read("first\n"+line.String()+"\nlast", request)
			if err != nil {
				t.Fatal(err)
			}
			text, next := splitResponse(t, answer)
			if next >= 0 && next <= request.Offset {
				t.Fatalf("no progress at %d", next)
			}
			var count int
			_, _ = fmt.Sscanf(answer, "[Found %d", &count) // "no match" leaves 0
			counted += count
			shown += text
			request.Offset = next
		}
		for i := range gaps {
			if n := strings.Count(shown, fmt.Sprintf(`"id":%d,`, i)); n != 1 || counted != len(gaps) {
				t.Fatalf("match %d is shown %d times, and %d of %d are counted", i, n, counted, len(gaps))
			}
		}
	})
}

func TestRead_Grep(t *testing.T) {
	var rows strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&rows, "row %d\n", i)
	}
	long := strings.Repeat("x", 1000) + "needle" + strings.Repeat("ä", 2000) + "needle"
	for name, test := range map[string]struct {
		whole    string
		request  output.Request
		contains []string
		hides    string
	}{
		"numbers and offsets": {"alpha\nbeta\r\ngamma\n", output.Request{Grep: "^[bg].*a$"}, []string{
			"[Found 2 matches; this is the end]\n2 @6: beta\n3 @12: gamma\n",
		}, "alpha"},
		"from an offset on":    {"alpha\nbeta\ngamma\n", output.Request{Grep: "a", Offset: 6}, []string{"2 @6: beta\n3 @11: gamma\n"}, "alpha"},
		"from within a line":   {"alpha\nbeta\n", output.Request{Grep: "a", Offset: 7}, []string{"2 @7: eta\n"}, "beta"},
		"nothing":              {"alpha\n", output.Request{Grep: "b"}, []string{"[Found no match; this is the end]\n"}, "alpha"},
		"at the end":           {"alpha", output.Request{Grep: "a", Offset: 5}, []string{"[Found no match from offset 5 on; this is the end]\n"}, "alpha"},
		"an empty result":      {"", output.Request{Grep: "^$"}, []string{"this is the end"}, "@"},
		"a hundred lines":      {rows.String(), output.Request{Grep: "row"}, []string{"[Found 100 matches so far", "100 @683: row 99\n", "continue with offset 690]"}, "row 100"},
		"byte limit":           {rows.String(), output.Request{Grep: "row", Limit: 30}, []string{"[Found 2 matches", "2 @6: row 1\n", "continue with offset 12]"}, "row 2"},
		"one at least":         {rows.String(), output.Request{Grep: "row", Limit: 1}, []string{"[Found 1 match so far", "continue with offset 6]"}, "row 1"},
		"parts of a long line": {long, output.Request{Grep: "needle"}, []string{"[Found 2 matches", "1 @872: …xxx", "1 @4878: …ä", "xneedleä", "äneedle\n"}, "@0"},
		"context": {rows.String(), output.Request{Grep: "^row [35]$", Context: 2}, []string{
			"]\n2 @6- row 1\n3 @12- row 2\n4 @18: row 3\n5 @24- row 4\n6 @30: row 5\n7 @36- row 6\n8 @42- row 7\n",
		}, "row 8"},
		"context that is left":  {rows.String(), output.Request{Grep: "^row [16]$", Context: 1, Limit: 50}, []string{"continue with offset 30]"}, "row 5"},
		"padded pattern":        {long, output.Request{Grep: ".*needle.*"}, []string{"[Found 2 matches", "xneedleä", "äneedle\n"}, "@0"},
		"anchor in long line":   {long, output.Request{Grep: "^x"}, []string{"[Found 1 match;"}, "needle"},
		"a paragraph":           {long[:4000], output.Request{Grep: "needle"}, []string{"1 @0: " + long[:4000] + "\n"}, "…"},
		"byte order mark":       {"\uFEFFid,name\n", output.Request{Grep: "^id", Context: 1}, []string{"[Found 1 match; this is the end]\n1 @3: id,name\n"}, "\uFEFF"},
		"boundary beside é":     {"José came\n", output.Request{Grep: `\bJosé\b`}, []string{"Found no match", `\b knows only ASCII`}, "came"},
		"boundary in ASCII":     {"José came\n", output.Request{Grep: `\bAda\b`}, []string{"Found no match"}, "ASCII"},
		"é without boundary":    {"Ada came\n", output.Request{Grep: `José\\b`}, []string{"Found no match"}, "ASCII"},
		"case-insensitive flag": {"ALPHA\n", output.Request{Grep: "(?i)alpha"}, []string{"1 @0: ALPHA"}, "no match"},
	} {
		test.request.Handle = "h"
		answer, err := output.Read(test.whole, test.request)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, part := range test.contains {
			if !strings.Contains(answer, part) {
				t.Errorf("%s: %q is not in %q", name, part, answer)
			}
		}
		if strings.Contains(answer, test.hides) {
			t.Errorf("%s: %q is in %q", name, test.hides, answer)
		}
	}
}

func TestRead_SplitsExpensiveSearch(t *testing.T) {
	whole := strings.Repeat("x", 300_000) + "\nneedle\n"
	for _, grep := range []string{"needle|z.{900}y", "^needle$|z(.{30}){30}y"} {
		parts, found := 0, false
		for offset := 0; offset >= 0; parts++ {
			answer, err := output.Read(whole, output.Request{Handle: "h", Offset: offset, Grep: grep})
			if err != nil {
				t.Fatal(err)
			}
			var text string
			text, offset = splitResponse(t, answer)
			found = found || text == "2 @300001: needle\n"
		}
		if parts < 3 || parts > 9 || !found {
			t.Errorf("%s is searched for in %d parts; it is found: %v", grep, parts, found)
		}
	}
}

func TestRead_Ranges(t *testing.T) {
	whole := "alpha\nbeta\n" + strings.Repeat("x", 99_989)
	for name, test := range map[string]struct {
		request output.Request
		text    string
		read    int
	}{
		"without a limit":        {output.Request{}, "[bytes 0 to 16384 of 100000; continue with offset 16384]\n", 16384},
		"limit above maximum":    {output.Request{Limit: 1 << 40}, "[bytes 0 to 32512 of 100000; continue with offset 32512]\n", 32512},
		"to a line's end":        {output.Request{Limit: 12}, "[bytes 0 to 11 of 100000; continue with offset 11]\n", 11},
		"to the end":             {output.Request{Offset: 99_990}, "[bytes 99990 to 100000 of 100000; this is the end]\n", 10},
		"at the end":             {output.Request{Offset: 100_000}, "[bytes 100000 to 100000 of 100000; this is the end]\n", 0},
		"with more than is left": {output.Request{Offset: 99_990, Limit: 1 << 62}, "[bytes 99990 to 100000 of 100000; this is the end]\n", 10},
	} {
		test.request.Handle = "h"
		answer, err := output.Read(whole, test.request)
		if err != nil || !strings.HasPrefix(answer, test.text) || len(answer) != len(test.text)+test.read {
			t.Errorf("%s: %.100q, %d bytes (%v)", name, answer, len(answer), err)
		}
	}
	if answer, err := output.Read("a工b", output.Request{Handle: "h", Offset: 2, Limit: 1}); err != nil || answer != "[bytes 1 to 4 of 5; continue with offset 4]\n工" {
		t.Errorf("within a character: %q (%v)", answer, err)
	}
}

func TestRead_RejectsInvalidRequests(t *testing.T) {
	for _, test := range []struct {
		request output.Request
		text    string
	}{
		{output.Request{}, "the handle is missing"},
		{output.Request{Handle: "h", Offset: -1}, "the offset -1 is negative"},
		{output.Request{Handle: "h", Limit: -7}, "the limit -7 is negative"},
		{output.Request{Handle: "h", Offset: 6}, "the offset 6 is past the end of the result, which has 5 bytes"},
		{output.Request{Handle: "h", Offset: 6, Grep: "a"}, "past the end"},
		{output.Request{Handle: "h", Grep: "("}, `the pattern "(" is not a valid RE2 regular expression (error parsing regexp: missing closing ): `},
		{output.Request{Handle: "h", Grep: `(a)\1`}, "invalid escape sequence"},
		{output.Request{Handle: "h", Grep: "(.{99}){9}.{999}.{999}"}, "too complex"},
		{output.Request{Handle: "h", Grep: strings.Repeat("a", 513)}, "the pattern has 513 bytes; the limit is 512"},
	} {
		_, err := output.Read("alpha", test.request)
		if failure.KindOf(err) != failure.KindInvalidArguments || !strings.HasPrefix(err.Error(), "invalid arguments for read_tool_output: ") ||
			!strings.Contains(err.Error(), test.text) || strings.Contains(err.Error(), "\n") || len(err.Error()) > 2000 {
			t.Errorf("%.100v: %v", test.request, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("alpha\nbeta\r\n", 0, 0, "")
	f.Add("alpha\nbeta\r\n\xff\xfe", 3, 2, "a$")
	f.Add(strings.Repeat("工", 400)+"needle\n", 1, 5, "needle|^.*$")
	f.Add("x", -1, -1, "(")
	f.Add("\r\n\r\n", 1, 1, "^$")
	f.Fuzz(func(t *testing.T, whole string, offset, limit int, grep string) {
		request := output.Request{Handle: "h", Offset: offset, Limit: limit, Grep: grep}
		answer, err := output.Read(whole, request)
		if err != nil {
			if failure.KindOf(err) != failure.KindInvalidArguments || len(err.Error()) > 4000 {
				t.Fatalf("%v", err)
			}
			return
		}
		text, next := splitResponse(t, answer)
		size := len(recorded(whole))
		if _, cut := output.Show(answer, "h", output.Limits{}); cut || !utf8.ValidString(answer) || next >= 0 && (next < offset || next >= size) {
			t.Fatalf("from %d on %d bytes are read, to %d of %d", offset, len(text), next, size)
		}
		if next == offset {
			t.Fatalf("nothing is read from %d on", offset)
		}
	})
}

func TestSearch_KeepsTheMarksOfOfficeText(t *testing.T) {
	pattern, _ := excerpt.Compile("needle")
	filler := strings.Repeat("word [1] ", 600)
	for text, want := range map[string]string{
		"[sheet \"A\"]\nx\n\n[hidden sheet \"B\"]\nneedle": `5 @34 [hidden sheet "B"]: needle`,
		"[slide 1]\n\n[hidden slide 2]\nneedle":            "4 @28 [hidden slide 2]: needle",
		"Title\n[sheet \"A\"]\nneedle":                     "3 @18: needle",
		"[deleted by Ann: [hidden: " + filler + "needle]]": ": [deleted by Ann: [hidden: …",
		"[hidden row] ~~" + filler + "needle~~":            ": [hidden row] ~~…",
		"~~~5 kg " + filler + "needle~~":                   ": ~~…",
		"~~a~~~~b~~ " + filler + "needle":                  ": …",
		"[deleted: old] ~~a~~ " + filler + "needle":        ": …",
		"[deleted: unclosed [\n" + filler + "needle":       ": …",
	} {
		if got := excerpt.Search(text, excerpt.Query{Pattern: pattern, Limit: 16 << 10, Office: true}); !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
