package schemacheck

import (
	"fmt"
	"strings"
	"testing"
)

func TestRepair(t *testing.T) {
	for _, c := range []struct{ schema, value, want string }{
		{`{"type":"boolean"}`, `"true"`, `true`},
		{`{"type":"boolean"}`, `"False"`, `false`},
		{`{"type":"boolean"}`, `"1"`, ""},
		{`{"type":"integer"}`, `" -12"`, `-12`},
		{`{"type":"integer"}`, `"1.5"`, ""},
		{`{"type":"integer"}`, `"007"`, ""},
		{`{"type":"integer"}`, `"9007199254740993"`, ""},
		{`{"type":"number"}`, `"19.90"`, `19.90`},
		{`{"type":"number"}`, `"1e-999"`, ""},
		{`{"type":["integer","null"]}`, `"null"`, `null`},
		{`{"type":["integer","string"]}`, `"1"`, ""},
		{`{}`, `"1"`, ""},
		{`{"type":"string"}`, `1`, ""},
		{`{"enum":[1,2]}`, `"2"`, `2`},
		{`{"enum":["1",2]}`, `"1"`, ""},
		{`{"anyOf":[{"const":"auto"},{"type":"integer"}]}`, `"5"`, `5`},
		{`{"anyOf":[{"type":"string","pattern":"^x"},{"type":"integer"}]}`, `"5"`, ""},
		{`{"anyOf":[{"$ref":"#/$defs/patch"},{"type":"null"}]}`, `"{\"n\":\"1\",\"title\":\"2\"}"`, `{"n":1,"title":"2"}`},
		{`{"type":"array","items":{"type":"number"}}`, `"[\"1\", 2]"`, `[1,2]`},
		{`{"type":"array","items":{"type":"string"}}`, `"a"`, ""},
		{`{"prefixItems":[{"type":"string"}],"items":{"type":"integer"}}`, `["1","2"]`, `["1",2]`},
		{`{"additionalProperties":{"type":"boolean"}}`, `{"x":"true"}`, `{"x":true}`},
		{`{"type":"object"}`, `"{\"a\":1} and more"`, ""},
		{`{"type":"object"}`, `"{\"a\":\"\ud800\"}"`, ""},
		{`{"$ref":"#/$defs/patch"}`, `"{\"n\":\"1\",\"n\":2}"`, `{"n":"1","n":2}`},
		{`{"allOf":[{"type":["integer","string"]},{"type":"integer"}]}`, `"1"`, `1`},
		{`{"anyOf":[{"items":{"type":"integer"}},{"type":"array"}]}`, `["1"]`, ""},
		{`{"anyOf":[{"type":"array","items":{"type":"integer"}},{"type":"object"}]}`, `[[],"1"]`, `[[],1]`},
		{`{"$ref":"#/$defs/loop"}`, `"1"`, ""},
	} {
		schema := `{"properties":{"v":` + c.schema + `},"$defs":{"patch":{"type":"object","properties":{"n":{"type":"integer"},"title":{"type":"string"}}},
			"loop":{"anyOf":[{"$ref":"#/$defs/loop"},{"$ref":"#/$defs/loop"},{"allOf":[{"$ref":"#/$defs/loop"},{"$ref":"#/$defs/loop"}]}]}}}`
		data, want := `{"v": `+c.value+`}`, `{"v":`+c.want+`}`
		if c.want == "" {
			want = data
		}
		if got, changed := Repair([]byte(schema), []byte(data)); string(got) != want || changed != (c.want != "") {
			t.Errorf("%s with %s = %s, %t; want %s", c.value, c.schema, got, changed, want)
		}
	}
}

const searchSchema = `{"type":"object","required":["q","page"],"additionalProperties":false,"properties":{"q":{"type":"string","minLength":1},
	"page":{"type":"integer"},"status":{"enum":["open"]},"note":{"type":"string"},"tags":{"type":"array","minItems":1},
	"filter":{"type":"object","required":["kind"],"properties":{"kind":{"type":"string"},"owner":{"type":"string"}}}}}`

func TestExplain_NamesEveryBadMember(t *testing.T) {
	schema, _ := Compile([]byte(searchSchema))
	err := schema.Explain([]byte(`{"q":1,"status":"x","note":"fine","filter":{},"extra":1,"Tags":[1]}`))
	for _, name := range []string{`"page" is missing`, `"q": `, `"status": `, `"filter": `, `"extra": `, `must be spelled "tags"`} {
		if err == nil || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "note") {
			t.Errorf("want %s and no note in: %v", name, err)
		}
	}
	if err := schema.Explain([]byte(`{"q":"a","page":1}`)); err != nil {
		t.Error(err)
	}
}

func TestExplainToUser_OmitsTheValidatorsPaths(t *testing.T) {
	schema, _ := Compile([]byte(`{"type":"object","required":["to"],"minProperties":2,
		"properties":{"amount":{"minimum":0.5,"maximum":500},"to":{"maxLength":2}}}`))
	for data, want := range map[string]string{
		`{"to":"a","amount":900}`: `"amount": 900 is greater than 500`,
		`{"amount":900}`:          `"to" is missing; "amount": 900 is greater than 500`,
		`{"to":"abc","amount":0}`: `"amount": 0 is less than 0.5; "to": "abc" contains 3 characters, more than 2`,
		`{"to":"a"}`:              `object has 1 properties, less than 2`,
		`{"to":"a","amount":1}`:   `<nil>`,
	} {
		if got := fmt.Sprint(schema.ExplainToUser([]byte(data))); got != want {
			t.Errorf("%s: got %q, want %q", data, got, want)
		}
	}
}

func TestWithoutEmpty(t *testing.T) {
	schema, _ := Compile([]byte(searchSchema))
	for data, want := range map[string]string{
		`{"q":"a","page":1,"status":"","note":"","tags":[ ],"filter":{"kind":"","owner":null}}`: `{"q":"a","page":1,"note":"","filter":{"kind":""}} status tags filter.owner`,
		`{"q":"a","page":1,"filter":{}}`:             `{"q":"a","page":1} filter`,
		`{"q":"a","page":1,"tags":[""],"status":""}`: `{"q":"a","page":1,"tags":[""]} status`,
		`{ }`:                              "",
		`{"q":"","page":1}`:                "",
		`{"q":"a","page":"x","status":""}`: "",
		`{"q":"a","page":1,"status":"open","status":""}`: "",
	} {
		rest, removed := schema.WithoutEmpty([]byte(data))
		if got := strings.Join(append([]string{string(rest)}, removed...), " "); got != want {
			t.Errorf("%s = %s, want %s", data, got, want)
		}
	}
}
