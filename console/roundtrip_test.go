package console_test

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/spec"
)

// yamlFragments are what a YAML parser may take for syntax, or for a value that is not a string.
var yamlFragments = []string{
	"1_000", "007", "0o17", "0x1F", "0b1", "1e3", "1.", ".5", "+1", "-", "1:30", "2026-01-31", ".inf", ".NaN", "2", "10",
	"true", "No", "null", "~", "y", "<<", "=", "__proto__", "constructor", "definition", "policy", "name", "word", "日本語", "😀",
	" ", "  ", "\n", "\n\n", "\t", "\r", "\r\n", "\x00", "\x1b", "\x7f", "\u0085", "\u00a0", "\u200d", "\u2028", "\ufeff",
	":", ": ", "#", " #", "- ", "? ", "---", "...", "|", ">", "&a", "*a", "!", "!!str", "%", "@", "`", "'", `"`, `\`, `\n`, ",", "[", "]", "{", "}", "${HOME}",
}

var (
	yamlText = rapid.Map(rapid.SliceOfN(rapid.OneOf(rapid.SampledFrom(yamlFragments), rapid.Just("a"), rapid.StringN(1, 2, -1)), 1, 6),
		func(parts []string) string { return strings.Join(parts, "") })
	// yamlLines often has the form that is written as a block.
	yamlLines = rapid.Map(rapid.SliceOfN(yamlText, 1, 4), func(lines []string) string { return strings.Join(lines, "\n") })
)

func encodeJSON(t *rapid.T, value any) string {
	encoded, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(encoded)
}

// drawObject returns a JSON object whose members are in any order.
func drawObject(t *rapid.T, depth int) string {
	var members []string
	for _, key := range rapid.SliceOfNDistinct(yamlText, 0, 3, rapid.ID).Draw(t, "keys") {
		members = append(members, encodeJSON(t, key)+":"+drawValue(t, depth))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func drawValue(t *rapid.T, depth int) string {
	switch kind := rapid.IntRange(0, 5).Draw(t, "kind"); {
	case kind == 0:
		return rapid.SampledFrom([]string{"null", "true", "[]", "1e21", "1e-7", "-1.5e300", "9007199254740992", "1e20"}).Draw(t, "literal")
	case kind == 1:
		return encodeJSON(t, rapid.Float64Range(-1e15, 1e15).Draw(t, "number"))
	case kind == 2 && depth > 0:
		return drawObject(t, depth-1)
	case kind == 3 && depth > 0:
		return "[" + drawValue(t, depth-1) + "," + drawValue(t, depth-1) + "]"
	default:
		return encodeJSON(t, yamlLines.Draw(t, "text"))
	}
}

func drawSpec(t *rapid.T) spec.Spec {
	prose := rapid.Map(yamlLines, func(text string) string { return "a" + text + "a" })
	override := spec.Override{
		Description: prose.Draw(t, "tool's description"),
		Arguments:   map[string]string{rapid.SampledFrom([]string{"1_000", "true", "<<", "a: b", "id"}).Draw(t, "argument"): prose.Draw(t, "its description")},
		Omit:        []string{rapid.SampledFrom([]string{"$..ssn", "$['a: #b'][*]"}).Draw(t, "omit")},
	}
	return spec.Spec{
		Instructions: yamlLines.Draw(t, "instructions"),
		Model: spec.Model{
			Model:       rapid.SampledFrom([]string{"m", "1_000", "4.10", "llama3:8b"}).Draw(t, "model"),
			Temperature: new(rapid.Float64Range(0, 1).Draw(t, "temperature")),
			ExtraBody:   spec.JSON(`{"vendor":` + drawObject(t, 2) + "}"),
		},
		MCPServers: []spec.Server{{
			Name:      "crm",
			URL:       "https://crm.example/mcp",
			Overrides: map[string]spec.Override{rapid.SampledFrom([]string{"*", "get_*", "1_000", "null"}).Draw(t, "tool"): override},
		}},
		OutputSchema: spec.JSON(`{"type":"object","properties":{"2":{"const":` + drawValue(t, 2) + `},"1":{"type":"string"}}}`),
	}
}

// editorText returns the text that the console's editor starts with, given the API's response.
func editorText(t *testing.T, page *drive.Page, member string, document []byte) (text string) {
	t.Helper()
	scenario(t, page, "evidence.js", "renderYAML", object{"member": member, "response": `{"` + member + `":` + string(document) + "}"}, &text)
	return text
}

func TestEditors_TextOfAnyDocumentIsReadBackUnchanged(t *testing.T) {
	page := newFixture(t).signIn("ada", drive.Look{})
	// A prompt from a program's source often starts or ends with white space. As one quoted line, it would be hard to edit.
	for _, prompt := range []string{`\nGreet.\nHelp.\n`, `  Greet.\nHelp.`, `Greet.\nHelp. \n`, `Greet.\nHelp.\n\n`} {
		if text := editorText(t, page, "definition", []byte(`{"instructions":"`+prompt+`"}`)); !strings.Contains(text, "Greet.\n  Help.") {
			t.Errorf("the prompt %s is shown as\n%s\nwant a block", prompt, text)
		}
	}
	rapid.Check(t, func(r *rapid.T) {
		written := drawSpec(r)
		written.Name = "desk"
		written.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(drawSpec(r))}}
		published, err := spec.New(written)
		if err != nil {
			r.Skip(err)
		}
		text := editorText(t, page, "definition", rawjson.Reorder(published.Canonical(), published.OutputOrder()))
		again, err := spec.Parse("spec", []byte(text))
		if err != nil {
			r.Fatalf("%v in\n%s", err, text)
		}
		if again.Hash() != published.Hash() || again.OutputOrder() != published.OutputOrder() {
			r.Fatalf("the Spec\n%s\nis shown as\n%s\nwhich is published as\n%s", published.Canonical(), text, again.Canonical())
		}
	})
	rapid.Check(t, func(r *rapid.T) {
		value := rapid.OneOf(yamlLines.AsAny(), rapid.Int64Range(-1<<52, 1<<52).AsAny(), rapid.Float64Range(-1e15, 1e15).AsAny(), rapid.Bool().AsAny())
		values := object{"one": value.Draw(r, "one"), "null": rapid.SliceOfN(value, 1, 3).Draw(r, "list")}
		_, stored, err := registry.ParseTenant(config.Config{}, "acme", []byte(encodeJSON(r, object{"values": values})))
		if err != nil {
			r.Skip(err)
		}
		text := editorText(t, page, "policy", stored)
		if _, again, err := registry.ParseTenant(config.Config{}, "acme", []byte(text)); err != nil || string(again) != string(stored) {
			r.Fatalf("the policy\n%s\nis shown as\n%s\nwhich is stored as\n%s, %v", stored, text, again, err)
		}
	})
}

func TestAgents_PublishingAnUntouchedSpecKeepsItsVersion(t *testing.T) {
	s := newFixture(t)
	before, err := s.runtime.Admin().PutSpec(t.Context(), "acme", parseSpec(t, `{"name": "desk", "model": "m", "instructions": "1_000",
		"mcp_servers": [{"name": "shop", "url": "`+s.shop.URL()+`", "overrides": {"find": {"description": "0o17", "arguments": {"q": "1_0"}}}}],
		"output_schema": {"type": "object", "properties": {"2": {"const": "1_000"}, "1": {"minimum": 0.0000001}}}}`), "")
	testfail.On(t, err)
	scenario(t, s.signIn("ada", drive.Look{}), "evidence.js", "publishUntouched", nil, nil)
	after, err := s.runtime.Admin().Spec(t.Context(), "acme", "desk")
	if err != nil || after.Version != before.Version || string(after.Definition) != string(before.Definition) {
		t.Errorf("the Spec %s has become %s, %v", before.Definition, after.Definition, err)
	}
}
