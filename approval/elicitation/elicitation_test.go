package elicitation_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/failure"
)

// form returns a form request with the key "who".
func form(properties string, required ...string) string {
	names, _ := json.Marshal(append([]string{}, required...))
	return `{"who":{"method":"elicitation/create","params":{"message":"Who?","requestedSchema":{"type":"object","properties":` +
		properties + `,"required":` + string(names) + `}}}}`
}

func page(url string) string {
	return `{"go":{"method":"elicitation/create","params":{"mode":"url","message":"Go","url":"` + url + `"}}}`
}

func parse(t *testing.T, raw string) []elicitation.Request {
	t.Helper()
	requests, err := elicitation.Parse([]byte(raw))
	if err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return requests
}

func TestParse_KeepsFieldOrder(t *testing.T) {
	requests := parse(t, form(`{
		"name":{"type":"string","title":"Name","description":"In full","minLength":2,"maxLength":50,"default":"Ann"},
		"mail":{"type":"string","format":"email"},
		"age":{"type":"integer","minimum":18},
		"share":{"type":"number","maximum":0.5},
		"agreed":{"type":"boolean","default":false},
		"color":{"type":"string","enum":["r","g"],"enumNames":["Red"]},
		"size":{"type":"string","oneOf":[{"const":"s","title":"Small"},{"const":"l","title":"Large"}]},
		"extras":{"type":"array","minItems":1,"maxItems":2,"items":{"type":"string","enum":["a","b","c"]}},
		"days":{"type":"array","items":{"anyOf":[{"const":"mo","title":"Monday"}]}}
	}`, "name", "color"))
	var fields []string
	for _, field := range requests[0].Fields {
		fields = append(fields, fmt.Sprintf("%s:%s%v", field.Name, field.Type, field.Options))
	}
	want := "name:text[] mail:text[] age:integer[] share:number[] agreed:boolean[] color:choice[{r Red} {g }] " +
		"size:choice[{s Small} {l Large}] extras:choices[{a } {b } {c }] days:choices[{mo Monday}]"
	if got := strings.Join(fields, " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	name := requests[0].Fields[0]
	if !name.Required || name.Title != "Name" || name.Description != "In full" || string(name.Default) != `"Ann"` || *name.AtLeast != 2 || *name.AtMost != 50 {
		t.Errorf("the name is %+v", name)
	}
	if requests[0].Key != "who" || requests[0].Message != "Who?" || requests[0].URL != nil {
		t.Errorf("the request is %+v", requests[0])
	}
}

func TestParse_ValidatesURL(t *testing.T) {
	for url, right := range map[string]bool{
		"https://mcp.example.com/ui/key?a=b#c": true,
		"http://127.0.0.1:8080/x":              true,
		"http://[::1]/x":                       true,
		"http://localhost/x":                   true,
		"http://mcp.example.com/":              false,
		"https://":                             false,
		"https://user@example.com/":            false,
		"https://user:word@example.com/":       false,
		"javascript:alert(1)":                  false,
		"file:///etc/passwd":                   false,
		"/relative":                            false,
		"https:opaque":                         false,
		"":                                     false,
		"https://example.com/%zz":              false,
	} {
		_, err := elicitation.Parse([]byte(page(url)))
		var malformed *elicitation.Malformed
		if right != (err == nil) || !right && (!errors.As(err, &malformed) || malformed.Key != "go") {
			t.Errorf("%q: %v", url, err)
		}
	}
	for _, host := range []string{"xn--pple-43d.com", "\u0430pple.com", "%D0%B0pple.com", "ap\u200bple.com"} {
		if !parse(t, page("https://"+host+"/"))[0].Punycode() {
			t.Errorf("%q is not reported as Punycode", host)
		}
	}
	if parse(t, page("https://apple.com/xn--"))[0].Punycode() {
		t.Error("Punycode matched the path")
	}
}

func TestParse_RejectsMalformedRequests(t *testing.T) {
	many := func(n int, one string) string {
		var all []string
		for i := range n {
			all = append(all, fmt.Sprintf(one, i))
		}
		return "{" + strings.Join(all, ",") + "}"
	}
	for name, test := range map[string]struct{ raw, want string }{
		"no JSON":                {`{`, "not an object"},
		"a list":                 {`[]`, "not an object"},
		"null":                   {`null`, "not an object"},
		"trailing data":          {page("https://a.example/") + `{}`, "not an object"},
		"nothing":                {`{}`, "there are no requests"},
		"a key twice":            {`{"a":{},"a":{}}`, `"a" twice`},
		"too many":               {many(33, `"k%d":{}`), "more than 32"},
		"too much":               {`{"a":"` + strings.Repeat("x", 300<<10) + `"}`, "more than 262144 bytes"},
		"not UTF-8":              {"{\"a\":\"\xff\"}", "not UTF-8"},
		"no request":             {`{"a":7}`, `the request "a" cannot be read`},
		"an unknown kind":        {`{"a":{"method":"tools/list"}}`, "unknown method"},
		"an unknown mode":        {`{"a":{"method":"elicitation/create","params":{"mode":"voice"}}}`, "unknown mode"},
		"a form without schema":  {`{"a":{"method":"elicitation/create","params":{"message":"x"}}}`, "no valid form schema"},
		"a schema of no object":  {`{"a":{"method":"elicitation/create","params":{"requestedSchema":{"type":"string"}}}}`, "no valid form schema"},
		"fields in a list":       {form(`[]`), "invalid fields"},
		"a field twice":          {form(`{"a":{"type":"string"},"a":{"type":"string"}}`), `"a" twice`},
		"too many fields":        {form(many(129, `"f%d":{"type":"string"}`)), "more than 128 fields"},
		"a field of objects":     {form(`{"a":{"type":"object"}}`), `has a field "a" that is not a string`},
		"a list of anything":     {form(`{"a":{"type":"array"}}`), "array without an item schema"},
		"nothing to choose":      {form(`{"a":{"type":"array","items":{"type":"string"}}}`), "no choices"},
		"an empty choice":        {form(`{"a":{"type":"string","enum":[]}}`), "no choices"},
		"choice without value":   {form(`{"a":{"type":"string","oneOf":[{"title":"x"}]}}`), "without a value"},
		"a choice of numbers":    {form(`{"a":{"type":"string","enum":[1]}}`), "cannot be read"},
		"empty range":            {form(`{"a":{"type":"number","minimum":3,"maximum":2}}`), "minimum greater than"},
		"unknown required field": {form(`{}`, "ghost"), `requires a field "ghost"`},
	} {
		_, err := elicitation.Parse([]byte(test.raw))
		var malformed *elicitation.Malformed
		if !errors.As(err, &malformed) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestParse_ReportsUnsupportedMethods(t *testing.T) {
	_, err := elicitation.Parse([]byte(`{"a":{"method":"sampling/createMessage"},"b":{"method":"roots/list"},"c":{"method":"roots/list"}}`))
	var unsupported *elicitation.Unsupported
	if !errors.As(err, &unsupported) || strings.Join(unsupported.Methods, " ") != "roots/list sampling/createMessage" {
		t.Errorf("Parse = %v", err)
	}
}

func TestCheck_ExplainsInvalidAnswers(t *testing.T) {
	asked := `{
		"who":{"method":"elicitation/create","params":{"requestedSchema":{"type":"object","required":["name"],"properties":{
			"name":{"type":"string","minLength":2,"maxLength":5},"mail":{"type":"string","format":"email"},"when":{"type":"string","format":"date"},
			"at":{"type":"string","format":"date-time"},"site":{"type":"string","format":"uri"},
			"age":{"type":"integer","minimum":18,"maximum":99},"agreed":{"type":"boolean"},"color":{"type":"string","enum":["r","g"]},
			"extras":{"type":"array","minItems":1,"maxItems":2,"items":{"enum":["a","b","c"]}}}}}},
		"go":{"method":"elicitation/create","params":{"mode":"url","message":"Go","url":"https://a.example/"}}
	}`
	requests := parse(t, asked)
	who := func(content string) string {
		return `{"who":{"action":"accept","content":` + content + `},"go":{"action":"accept"}}`
	}
	for answer, want := range map[string]string{
		who(`{"name":"Ann"}`): "",
		who(`{"name":"éééää","mail":"a@b.example","when":"2026-02-28","at":"2026-02-28T10:00:00Z","site":"https://x.example","age":18,"agreed":true,"color":"g","extras":["a","c"]}`): "",
		`{"who":{"action":"decline"},"go":{"action":"cancel"}}`: "",

		`{}`:                           `"who" is missing`,
		`[]`:                           "not a JSON object",
		`{"who":{"action":"accept"}`:   "not a JSON object",
		`{"who":{"action":"decline"}}`: `"go" is missing`,
		`{"who":{"action":"decline"},"go":{"action":"accept"},"x":{}}`:                     `"x" was not requested; the keys are "who", "go"`,
		`{"who":{"action":"agree"},"go":{"action":"accept"}}`:                              `action of "who" must be accept, decline or cancel`,
		`{"who":{},"go":{"action":"accept"}}`:                                              `action of "who" must be`,
		`{"who":{"action":"accept"},"go":{"action":"accept"}}`:                             `"who" is accepted without content`,
		`{"who":{"action":"decline","content":{}},"go":{"action":"accept"}}`:               "takes no content",
		`{"who":{"action":"decline"},"go":{"action":"accept","content":{}}}`:               "takes no content",
		`{"who":{"action":"decline","why":"no"},"go":{"action":"accept"}}`:                 `"why", which is not part`,
		`{"who":{"action":"decline"},"who":{"action":"decline"},"go":{"action":"accept"}}`: `"who" twice`,
		who(`{}`):                          `field "name" of "who" is missing`,
		who(`[]`):                          "cannot be read",
		who(`{"name":"Ann","nick":"A"}`):   `no field "nick"`,
		who(`{"name":"A"}`):                "at least 2 characters",
		who(`{"name":"Annabel"}`):          "at most 5 characters",
		who(`{"name":null}`):               "must be a string",
		who(`{"name":7}`):                  "must be a string",
		who(`{"name":"Ann","mail":"ann"}`): "format email",
		who(`{"name":"Ann","mail":"Ann <a@b.example>"}`): "format email",
		who(`{"name":"Ann","when":"2026-02-30"}`):        "format date",
		who(`{"name":"Ann","at":"2026-02-28"}`):          "format date-time",
		who(`{"name":"Ann","site":"here"}`):              "format uri",
		who(`{"name":"Ann","age":18.5}`):                 "an integer",
		who(`{"name":"Ann","age":"18"}`):                 "must be a number",
		who(`{"name":"Ann","age":17}`):                   "at least 18",
		who(`{"name":"Ann","age":100}`):                  "at most 99",
		who(`{"name":"Ann","agreed":"yes"}`):             "true or false",
		who(`{"name":"Ann","color":"b"}`):                `one of "r", "g"`,
		who(`{"name":"Ann","color":null}`):               "one of",
		who(`{"name":"Ann","extras":[]}`):                "at least 1 choices",
		who(`{"name":"Ann","extras":["a","b","c"]}`):     "at most 2 choices",
		who(`{"name":"Ann","extras":["a","a"]}`):         `"a" twice`,
		who(`{"name":"Ann","extras":["z"]}`):             "may contain only",
		who(`{"name":"Ann","extras":"a"}`):               "array of strings",
	} {
		err := elicitation.Check(requests, []byte(answer))
		if want == "" && err != nil || want != "" && (failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", answer, err, want)
		}
	}
	if err := elicitation.Check(requests, elicitation.Refusal(requests)); err != nil {
		t.Errorf("Refusal is invalid: %v", err)
	}
}

// An answer generated from any form's fields is valid, unless a required field is removed.
func TestCheck_AcceptsGeneratedAnswers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		properties, content := map[string]any{}, map[string]any{}
		var required []string
		for i := range rapid.IntRange(1, 8).Draw(t, "fields") {
			name := fmt.Sprint("f", i)
			properties[name], content[name] = drawField(t)
			if rapid.Bool().Draw(t, "required") {
				required = append(required, name)
			}
		}
		written, _ := json.Marshal(properties)
		requests, err := elicitation.Parse([]byte(form(string(written), required...)))
		if err != nil {
			t.Fatal(err)
		}
		answer := func() []byte {
			text, _ := json.Marshal(map[string]any{"who": map[string]any{"action": "accept", "content": content}})
			return text
		}
		if err := elicitation.Check(requests, answer()); err != nil {
			t.Fatalf("%s does not take %s: %v", written, answer(), err)
		}
		if len(required) > 0 {
			delete(content, rapid.SampledFrom(required).Draw(t, "left out"))
			if elicitation.Check(requests, answer()) == nil {
				t.Fatalf("%s takes %s", written, answer())
			}
		}
	})
}

func drawField(t *rapid.T) (schema, value any) {
	names := rapid.SliceOfNDistinct(rapid.StringN(0, 6, -1), 1, 5, rapid.ID[string]).Draw(t, "choices")
	switch rapid.SampledFrom([]string{"text", "integer", "number", "boolean", "choice", "choices"}).Draw(t, "type") {
	case "text":
		value := rapid.StringN(0, 20, -1).Draw(t, "text")
		return map[string]any{"type": "string", "minLength": len([]rune(value)), "maxLength": len([]rune(value))}, value
	case "integer":
		value := rapid.Int32().Draw(t, "integer")
		return map[string]any{"type": "integer", "minimum": value, "maximum": value}, value
	case "number":
		value := rapid.Float64Range(-1e9, 1e9).Draw(t, "number")
		return map[string]any{"type": "number", "minimum": value}, value
	case "boolean":
		return map[string]any{"type": "boolean"}, rapid.Bool().Draw(t, "boolean")
	case "choice":
		return map[string]any{"type": "string", "enum": names}, rapid.SampledFrom(names).Draw(t, "choice")
	default:
		return map[string]any{"type": "array", "items": map[string]any{"type": "string", "enum": names}, "maxItems": len(names)}, names
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(form(`{"a":{"type":"string","enum":["x"]}}`, "a")), []byte(`{"who":{"action":"accept","content":{"a":"x"}}}`))
	f.Add([]byte(page("https://a.example/")), []byte(`{"go":{"action":"accept"}}`))
	f.Add([]byte(`{"a":{"method":"roots/list"}}`), []byte(`{}`))
	f.Fuzz(func(t *testing.T, raw, answer []byte) {
		requests, err := elicitation.Parse(raw)
		if err != nil {
			if requests != nil || err.Error() == "" {
				t.Errorf("%q is refused in part: %v", raw, err)
			}
			return
		}
		if err := elicitation.Check(requests, elicitation.Refusal(requests)); err != nil {
			t.Errorf("%q cannot be declined: %v", raw, err)
		}
		if err := elicitation.Check(requests, answer); err != nil && failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("%q: %v", answer, err)
		}
	})
}
