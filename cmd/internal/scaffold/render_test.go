package scaffold

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/spec"
)

func TestRender_StringsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.OneOf(rapid.String(), rapid.StringMatching(`(null|No|1e3|[a \n\t"'\\#:,{}*&-]){0,4}`)).Draw(t, "value")
		var got struct {
			One  string   `yaml:"one"`
			List []string `yaml:"list"`
		}
		text := render("", mapping{{"one", want}, {"list", []string{want}}})
		if _, err := strictyaml.Decode("f", text, &got); err != nil || got.One != want || got.List[0] != want {
			t.Fatalf("%s = %q, %v", text, got, err)
		}
	})
}

func FuzzImport_ProducesValidSpec(f *testing.F) {
	f.Add(`{"servers": {"_1 é__": {"url": "http://localhost/${input:a}", "headers": {"a": "${b}"}}}, "inputs": [{"id": "a", "default": "b"}]}`)
	f.Add(`{"mcpServers": {"": {"command": "a b", "args": [1, null], "env": {"A": ""}}, "-": null}}`)
	f.Add(`{"a": {"url": "https://example.com", "headers": {"Authorization": "Bearer ${b:-}"}}, "c": {}}`)
	f.Fuzz(func(t *testing.T, file string) {
		p := &Project{Model: "m", Tenant: "local"}
		if p.Import("mcp.json", []byte(file)) != nil {
			return
		}
		if _, err := spec.Parse("f", p.spec()); err != nil {
			t.Fatal(err)
		}
	})
}
