package openai

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestResponseDecoder_FindsArgumentsInAnyEvent(t *testing.T) {
	call := func(id, arguments string) string {
		return fmt.Sprintf(`{"type":"function_call","call_id":%q,"name":"pay","arguments":%q}`, id, arguments)
	}
	item := func(stage string, index int, value string) string {
		return fmt.Sprintf(`{"type":"response.output_item.%s","output_index":%d,"item":%s}`, stage, index, value)
	}
	piece := func(stage, member, text string) string {
		return fmt.Sprintf(`{"type":"response.function_call_arguments.%s","output_index":0,%q:%q}`, stage, member, text)
	}
	completed := func(output ...string) string {
		return `{"type":"response.completed","response":{"output":[` + strings.Join(output, ",") + `]}}`
	}
	const one, two = `{"x":1}`, `{"x":2}`
	for name, test := range map[string]struct{ events, want []string }{
		"only in the final output": {[]string{item("done", 0, call("a", "")), completed(call("a", one))}, []string{one}},
		"after a placeholder":      {[]string{item("done", 0, call("a", "{}")), completed(call("a", one))}, []string{one}},
		"under another ID":         {[]string{item("done", 0, call("a", "")), completed(call("b", one))}, []string{one}},
		"in another order": {
			[]string{item("done", 0, call("a", "")), item("done", 1, call("b", "")), completed(call("b", two), call("a", one))},
			[]string{one, two},
		},
		"only as deltas": {[]string{piece("delta", "delta", one), item("done", 0, call("a", "{}")), completed()}, []string{one}},
		"as repeating deltas": {
			[]string{item("added", 0, call("a", "")), piece("delta", "delta", `{"x"`), piece("delta", "delta", one), completed()},
			[]string{one},
		},
		"only in their own last event": {
			[]string{item("added", 0, call("a", "")), piece("done", "arguments", one), item("done", 0, call("a", "")), completed()},
			[]string{one},
		},
		"the item's own arguments stay": {[]string{item("done", 0, call("a", one)), completed(call("a", two))}, []string{one}},
		"a call without any":            {[]string{item("done", 0, call("a", "{}")), completed(call("a", "{}"))}, []string{"{}"}},
	} {
		decoder := responseDecoder{byIndex: map[itemKey]*outputItem{}}
		for _, event := range test.events {
			if _, failed := decoder.Take([]byte(event), func(string) {}); failed != nil {
				t.Fatalf("%s: %+v", name, failed)
			}
		}
		var got []string
		for _, call := range decoder.Response().ToolCalls {
			got = append(got, call.Arguments)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
