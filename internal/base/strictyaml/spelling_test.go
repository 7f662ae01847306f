package strictyaml_test

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

func decode[T any](text string) (value T, err error) {
	_, err = strictyaml.Decode("f", []byte(text), &value)
	return value, err
}

func inUTF16(text string, order binary.ByteOrder) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

func TestDecode_EquivalentForms(t *testing.T) {
	for written, plain := range map[string]string{
		"name: &a x\ntags: {b: *a}":                                    "name: x\ntags: {b: x}",
		"any: [&a 1, *a, &a 2, *a]":                                    "any: [1, 1, 2, 2]",
		"grant: &g\n- a\n- b\nany: *g":                                 "grant: [a, b]\nany: [a, b]",
		"name: &n |\n  # a\nany: *n":                                   `{name: "# a\n", any: "# a\n"}`,
		"parts:\n- &p\n  names: [a]\n- *p\n- <<: *p":                   "parts: [{names: [a]}, {names: [a]}, {names: [a]}]",
		"x-a: &a # note\n  k: a\n  l: a\ntags:\n  k: own\n  <<: *a":    "tags: {k: own, l: a}",
		"x-a: &a {k: a}\nx-b: &b {k: b, l: b}\ntags: {<<: [*a, *b]}":   "tags: {k: a, l: b}",
		"x-a: &a {k: a}\nx-b: &b {<<: *a, l: b}\ntags: *b\nany: *a":    "tags: {k: a, l: b}\nany: {k: a}",
		"name: &unused\ncount: 1":                                      "count: 1",
		"name:\ntags:\n  # a: b\ncount: 1":                             "count: 1",
		"# c\n%YAML 1.2\n---\nname: !!str 012":                         `name: "012"`,
		"$schema: s.json\non: Yes\ncount: 20_000\nname: no":            `{on: true, count: 20000, name: "no"}`,
		inUTF16("\ufeffname: é😀\r\ncount: 1\r\n", binary.LittleEndian): "name: é😀\ncount: 1",
		inUTF16("\ufeffname: é", binary.BigEndian):                     "name: é",
	} {
		got, err := decode[shape](written)
		want, _ := decode[shape](plain)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q = %+v, %v; want %+v", written, got, err, want)
		}
	}
}

func TestDecode_RejectsUnsafeForms(t *testing.T) {
	wide, deep := "x-0: &a0 x\n", "x-0: &a0 x\n"
	for i := range 40 {
		wide += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d, *a%[2]d]\n", i+1, i)
	}
	for i := range 110 {
		deep += fmt.Sprintf("x-%d: &a%[1]d [*a%d]\n", i+1, i)
	}
	for written, want := range map[string]string{
		wide: "aliases expand",
		deep: "aliases expand",
		"name: &a " + strings.Repeat("x", 1<<18) + "\nany: [" + strings.Repeat("*a, ", 40) + "]": "aliases expand",
		"any: " + strings.Repeat("&a ", 1000) + "x":                                              "too many anchors",
		"name:\u00a0a\ncount: 1":                                                                 "non-breaking space",
		"```yaml\nname: a\n```":                                                                  "code fence",
		"// note\n{}":                                                                            "comments start",
		"any: &a [*a]":                                                                           "no earlier anchor",
		"tags: {<<: x}":                                                                          "merge key",
		"tags: {<<: {a: b, a: c}}":                                                               "duplicate key",
		"tags:\n  <<: {a: b}\n  <<: {c: d}":                                                      "only one merge key",
		"name: !include other.yaml":                                                              "tags other than",
		"parts: &p\nname: a":                                                                     "parts has no value",
		"parts: [{x-a: 1}]":                                                                      "has no field",
		"tags: {a: ${B}}":                                                                        "put quotes",
		"grant: [${B}]":                                                                          "put quotes",
		"\xff\xfea\x00:\x00 \x00\x00\xd8":                                                        "not UTF-8",
	} {
		if got, err := decode[shape](written); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q = %.60v, %v; want %q", written, got, err, want)
		}
	}
}

func TestDecode_Durations(t *testing.T) {
	const invalid = 0
	for written, want := range map[string]time.Duration{
		"7d": 168 * time.Hour, "1w": 168 * time.Hour, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "P1DT12H": 36 * time.Hour,
		"1h 30m": 90 * time.Minute, "10 Minutes": 10 * time.Minute, "PT10M": 10 * time.Minute, "010 s": 10 * time.Second,
		"30": invalid, "1M": invalid, "P1M": invalid, "P": invalid, "1,5h": invalid, "1h30": invalid, "99999w": invalid, "9999w9999w": invalid,
	} {
		if got, err := decode[shape]("wait: " + written); got.Wait != want || (err != nil) != (want == invalid) {
			t.Errorf("%s = %v, %v", written, got.Wait, err)
		}
	}
}

func TestDecode_Sizes(t *testing.T) {
	const invalid = 0
	for written, want := range map[string]int64{
		"16MiB": 16 << 20, "16 MB": 16e6, "512Mi": 512 << 20, "1.5gib": 3 << 29, "100B": 100, "4096": 4096,
		"16M": invalid, "1,5MB": invalid, "-1KiB": invalid, "99999999TiB": invalid,
	} {
		if got, err := decode[map[string]int64]("max_bytes: " + written); got["max_bytes"] != want || (err != nil) != (want == invalid) {
			t.Errorf("%s = %v, %v", written, got, err)
		}
	}
}
