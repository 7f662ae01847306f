package strictyaml_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

type engine struct {
	Name  string `yaml:"name"`
	Power any    `yaml:"power"`
}

func (e *engine) SetShorthand(name string) { e.Name = name }

type car struct {
	Engine engine   `yaml:"engine"`
	Spares []engine `yaml:"spares"`
	Doors  int      `yaml:"doors"`
}

func carErrors(t *testing.T, text string) []string {
	t.Helper()
	_, err := strictyaml.Decode("car.yaml", []byte(text), new(car))
	if failure.KindOf(err) != failure.KindSpecInvalid {
		t.Fatalf("%q: got %v", text, err)
	}
	return strings.Split(err.Error(), "\n")
}

func TestDecode_ReportsAllUnknownKeys(t *testing.T) {
	got := carErrors(t, "dors: 2\nengine: &e {nme: a}\nspares: [*e, {powr: 1}]\ndoors: many\n")
	want := []string{
		`car.yaml:1: the document has no field "dors"`,
		`car.yaml:2: engine has no field "nme"`,
		`car.yaml:3: spares[1] has no field "powr"`,
		`car.yaml:4: doors must be`,
	}
	if len(got) != len(want) {
		t.Fatalf("got %q", got)
	}
	for i := range want {
		if !strings.HasPrefix(got[i], want[i]) {
			t.Errorf("got %q, want %q", got[i], want[i])
		}
	}
}

func TestDecode_CountsTheUnknownKeysThatItDoesNotList(t *testing.T) {
	var text strings.Builder
	for i := range 25 {
		fmt.Fprintf(&text, "key%d: 1\n", i)
	}
	if got := carErrors(t, text.String()); len(got) != 21 || got[20] != "car.yaml: unknown fields that are not listed: 5" {
		t.Errorf("got %q", got)
	}
}

func TestDecode_AdviceForAMisplacedKeyCanBePasted(t *testing.T) {
	for text, want := range map[string]engine{
		"engine: v8\npower: 0.2":           {"v8", 0.2},
		"power: true # on\nengine: 'a, b'": {"a, b", true},
		"engine: v:8\npower: \"12\"":       {"v:8", "12"},
	} {
		_, advice, _ := strings.Cut(carErrors(t, text)[0], "set it under engine, as in ")
		var pasted car
		if _, err := strictyaml.Decode("car.yaml", []byte(advice), &pasted); err != nil || pasted.Engine != want {
			t.Errorf("%q: the advice %q gives %+v, %v", text, advice, pasted.Engine, err)
		}
	}
	if got := carErrors(t, "engine: {name: v8}\npower: 1")[0]; !strings.HasSuffix(got, "set it under engine") {
		t.Errorf("got %q", got)
	}
}
