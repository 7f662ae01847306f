package evalcase_test

import (
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
)

func TestParse_LocatesErrors(t *testing.T) {
	const tools = "input: hi\nhost_tools: [{name: pay}]\n"
	for text, want := range map[string]string{
		"name: a":                        "case.yaml:1: a case needs an input",
		tools + "expects: []":            `case.yaml:3: `,
		tools + "expect: []":             "case.yaml:3: expect is empty",
		tools + "expect:":                "case.yaml:3: expect has no value",
		tools + "retry: true":            "case.yaml:3: retry needs",
		tools + "calls:\n  - tool: pya":  `case.yaml:4: the case defines no tool "pya"`,
		tools + "calls:\n  - result: ok": "case.yaml:4: a call needs a tool",
		tools + "calls:\n  - tool: pay\n    outcome: failed":                               "case.yaml:5: outcome must be",
		tools + "calls:\n  - tool: pay\n    arguments: '[1]'":                              "case.yaml:5: arguments must be",
		tools + "calls:\n  - tool: pay\n    structured: oops":                              "case.yaml:5: structured must be",
		tools + "attachments:\n  - base64: '%%'":                                           "case.yaml:4: attachments[0].base64 is invalid",
		tools + "servers:\n  - name: a\n  - name: a":                                       "case.yaml:5: duplicate server",
		tools + "client_tools:\n  - {name: a, class: readonly}":                            "case.yaml:4: class must be",
		tools + "history:\n  - {role: system}":                                             "case.yaml:4: role must be",
		tools + "history:\n  - {role: tool, call_id: a}":                                   "case.yaml:4: call_id must be",
		tools + "history:\n  - role: assistant\n    tool_calls:\n      - {id: a, name: b}": `case.yaml:6: the call "a" has no result`,
	} {
		if _, _, err := evalcase.Parse("case.yaml", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: err = %v, want %s", text, err, want)
		}
	}
}

func FuzzYAML_KeepsEveryText(f *testing.F) {
	for _, seed := range []string{
		"plain", "true", "No", "null", "~", "12", "1e3", "0x1F", "a: b", "a #b", " lead", "trail ", "it's", `"`, `\`, "- a", "*a", "&a", "!a", "<<", "${HOME}",
		"a\nb", "a\nb\n", "a\n\nb\n\n", "\na", " a\nb", "a\n  b\nc", "a \nb", "a\r\nb", "a\n# b\n---\n...\n- c", "\t", "\x00\x1b\x7f", "\u0085\u2028\ufeff\u00a0\ufffd",
		"é😀\U000e0041", "a - b", "a ? b", `{"a":1.0,"b":[null,{"<<":"x"}]}`, `{"n":123456789012345678901234567890}`, `{"a":"\ud83d\ude00\/"}`, "{\n \"a\": 1\n}", `{}`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || len(text) > 60 && !rawjson.IsObject([]byte(text)) || len(text) > 500 {
			return
		}
		arguments := evalcase.JSON(append(rawjson.AppendQuoted([]byte(`{"q":`), text), '}'))
		if rawjson.IsObject([]byte(text)) {
			arguments = evalcase.JSON(text)
		}
		written := &evalcase.Case{
			Name: "case", Tenant: "acme", Input: "hi" + text, Instructions: text, Expect: []evalcase.Expectation{{CEL: text}, {Judge: "a" + text}},
			JudgeModel: &evalcase.JudgeModel{Model: "m" + text},
			Calls:      []evalcase.Call{{Tool: "pay", Arguments: arguments, Outcome: "ok", Result: text, Parts: []evalcase.Part{{Text: text, Base64: []byte("\xff" + text)}}}},
			HostTools:  []evalcase.Tool{{Name: "pay", Class: "write", Description: text, InputSchema: arguments}},
			Notes:      []string{text},
		}
		read, _, err := evalcase.Parse("case.yaml", written.YAML())
		if err != nil {
			t.Fatalf("%v in:\n%s", err, written.YAML())
		}
		if !read.Calls[0].Matches("pay", []byte(arguments)) {
			t.Errorf("the arguments %s became %s", arguments, read.Calls[0].Arguments)
		}
		read.Calls[0].Arguments, read.Notes = arguments, written.Notes
		if !reflect.DeepEqual(written, read) {
			t.Errorf("read %+v from:\n%s", read, written.YAML())
		}
	})
}

func TestParse_RejectsALegacyEncoding(t *testing.T) {
	_, _, err := evalcase.Parse("case.yaml", []byte("input: Gr\xf6\xdfe\r\n"))
	if err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("got %v", err)
	}
}
