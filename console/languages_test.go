package console_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/visible"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// decodeEscapes calls the console's decoder.
func decodeEscapes(page *drive.Page, source string) (decoded string) {
	page.Do(`return page.evaluate(async (json) => (await import("./characters.js")).decodeEscapes(json), given)`, source, &decoded)
	return decoded
}

func TestDecoder_ChangesOnlyEscapesOfVisibleCharacters(t *testing.T) {
	page := newFixture(t).signIn("ann", drive.Look{})
	type fragment struct{ written, decoded string }
	fragments := []fragment{
		{`\u5c71`, "山"},
		{`\u00FC`, "ü"},
		{`\ud842\uDFB7`, "𠮷"},
		{`\u0645\u200c\u0645`, "م\u200cم"},
		{`山\u3000\u7530`, "山\u3000田"},
		{`\ud83d\ud83d\ude00`, `\ud83d😀`},
	}
	for _, unchanged := range []string{
		`\\`, `u5c71`, `\\u5c71`, `\"`, `\n`, `\u0041`, `\u0022`, `\u005c`, `\u007f`, `\ud83d`, `x\ude00`, `\u202E`, `\udb40\udc41`,
		`\ufffc`, `\u0378`, `1\u200c`, `\u3000\u3000`, "山", "😀", "\u202e", `", 12345678901234567890, 1.0, "`,
	} {
		fragments = append(fragments, fragment{unchanged, unchanged})
	}
	rapid.Check(t, func(t *rapid.T) {
		var source, want strings.Builder
		for _, one := range rapid.SliceOfN(rapid.SampledFrom(fragments), 10, 100).Draw(t, "fragments") {
			source.WriteString(one.written)
			want.WriteString(one.decoded)
		}
		if got := decodeEscapes(page, `["`+source.String()+`"]`); got != `["`+want.String()+`"]` {
			t.Fatalf("%s became %s, want %s", source.String(), got, want.String())
		}
	})
}

// The browser may know a newer Unicode than Go does, so this compares only the characters that Go knows.
func TestDecoder_KeepsTheValueAndHidesWhatGoHides(t *testing.T) {
	page := newFixture(t).signIn("ann", drive.Look{})
	var characters []string
	for r := rune(0x80); r <= unicode.MaxRune; r++ {
		if unicode.IsGraphic(r) || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z) || visible.Blank(r) {
			characters = append(characters, string(r))
		}
	}
	decoded := strings.Split(decodeEscapes(page, toASCII(strings.Join(characters, ","))), ",")
	for i, character := range characters {
		if want := visible.Line(character); decoded[i] != want {
			t.Fatalf("%+q became %+q, want %+q", character, decoded[i], want)
		}
	}
}

func TestLanguages_ArgumentsAreReadableAndHideNothing(t *testing.T) {
	scenario(t, newFixture(t).signIn("cho", drive.Look{}), "languages.js", "readArguments", object{"screenshots": *screenshots}, nil)
}

func TestLanguages_MarkdownIsAsTheWriterMeant(t *testing.T) {
	scenario(t, newFixture(t).signIn("cho", drive.Look{}), "languages.js", "readMarkdown", object{"screenshots": *screenshots}, nil)
}

// toASCII escapes the other characters of JSON, as Python does.
func toASCII(text string) string {
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit <= unicode.MaxASCII {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return string(escaped)
}

// payment has the texts of a conversation in one language.
type payment struct{ language, request, search, payee, question, answer, thanks string }

var payments = []payment{{
	language: "japanese",
	request:  "山田さんに返金してください",
	search:   "返金",
	payee:    "山田\u3000太郎",
	question: "⚠️ 1\u202f200\u00a0€ を返金します。\u3000どなたに送りますか？",
	answer:   "**完了：**返金しました。明細（https://example.com/7）をご覧ください。\n\n| 氏名 | 金額 |\n| --- | --- |\n| 山田 | 1200 |",
	thanks:   "ありがとう",
}, {
	language: "arabic",
	request:  "حوّل من SA11 إلى SA22",
	search:   "تحويل",
	payee:    "علی\u200cرضا",
	question: "⚠️ هل أحوّل 1200 من SA11 إلى علی\u200cرضا؟",
	answer:   "**تم التحويل.** راجع https://example.com/7، ثم أكّد.\n\n- من SA11\n- إلى SA22\n\n| الاسم | المبلغ |\n| --- | --- |\n| علي | 1200 |",
	thanks:   "شكرا",
}}

func (p payment) arguments() string {
	return toASCII(`{"payee":"` + p.payee + `","note":"` + p.request + `"}`)
}

// respond is a model that escapes its arguments. It rejects the user's second message until the history is summarized.
func (p payment) respond(request model.Request) (model.Response, error) {
	last := request.Messages[len(request.Messages)-1]
	switch {
	case len(request.Tools) == 0:
		return model.Response{Text: p.request}, nil
	case last.CallID == "search" && !strings.Contains(last.Text, p.search),
		last.CallID == "grep" && !strings.Contains(last.Text, p.payee+`"}`):
		return model.Response{Text: "I cannot read this: " + last.Text}, nil
	case last.Text == p.thanks && request.Messages[0].Text == p.request:
		return model.Response{}, failure.New(failure.KindModelError, "the request is too large", &model.ContextOverflow{})
	case strings.HasSuffix(last.Text, p.thanks):
		return model.Response{Text: p.thanks}, nil
	}
	calls := []model.ToolCall{
		{ID: "search", Name: "list_tools", Arguments: `{"search":"` + p.search + `"}`},
		{ID: "list", Name: "call_tool", Arguments: `{"server":"bank","tool":"customers","arguments":{}}`},
		{ID: "grep", Name: "read_tool_output", Arguments: `{"handle":"list","grep":"` + p.payee + `"}`},
		{ID: "ask", Name: "ask_user", Arguments: `{"question":"` + p.question + `","options":["` + p.payee + `"]}`},
		{ID: "pay", Name: "call_tool", Arguments: `{"server":"bank","tool":"pay","arguments":` + p.arguments() + `}`},
	}
	step := len(request.Messages) / 2
	if step >= len(calls) {
		return model.Response{Text: p.answer}, nil
	}
	calls[step].Arguments = toASCII(calls[step].Arguments)
	return model.Response{ToolCalls: calls[step : step+1]}, nil
}

// publishBank publishes an agent whose server escapes its JSON.
func (s *fixture) publishBank(p payment) {
	others := strings.Repeat(`{"name":"Müller"},`, 3000)
	customers := `{"content":[],"structuredContent":{"all":[` + others + `{"name":"` + p.payee + `"},` + others + `{}]}}`
	bank := mcptest.NewServer(s.t, mcptest.Tools(mcptest.Tool{
		Name:        "customers",
		Annotations: `{"readOnlyHint":true}`,
		Call:        func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Raw(toASCII(customers)) },
	}, mcptest.Tool{
		Name:       "pay",
		Definition: toASCII(`{"name":"pay","description":"` + p.search + `","inputSchema":{"type":"object"}}`),
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			s.recordCall(call)
			return mcptest.Text(string(call.Arguments))
		},
	}))
	s.publish(spec.Spec{Name: "bank", AskUser: true, MCPServers: []spec.Server{{Name: "bank", URL: bank.URL(), Preload: new(false)}}})
}

func TestLanguages_WholeConversation(t *testing.T) {
	t.Parallel()
	for _, p := range payments {
		t.Run(p.language, func(t *testing.T) {
			s := newFixture(t)
			s.publishBank(p)
			s.respond.Store(new(p.respond))
			page := s.signIn("cho", drive.Look{})
			scenario(t, page, "languages.js", "payCustomer", object{
				"screenshots": *screenshots,
				"language":    p.language,
				"request":     p.request,
				"payee":       p.payee,
				"question":    p.question,
				"thanks":      p.thanks,
			}, nil)
			checkAccessible(t, page)
			s.checkCalled("pay", p.arguments())
		})
	}
}
