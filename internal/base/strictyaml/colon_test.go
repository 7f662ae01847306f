package strictyaml_test

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

func TestDecode_KeepsColonsInListItemsWithinBraces(t *testing.T) {
	for _, item := range []string{
		"urn:psych", "urn:ietf:params:oauth", "https://id.example.com:8443/a", "8080:080", "llama3:1.50", "a:null", "true:no", "a b:c d", "é:ü", "fd00::/8",
	} {
		got, err := decode[shape]("{grant: [" + item + ", x,\n  " + item + " ]}")
		if want := []string{item, "x", item}; err != nil || !slices.Equal(got.Grant, want) {
			t.Errorf("%s = %q, %v", item, got.Grant, err)
		}
	}
	got, err := decode[map[string][]netip.Prefix]("{cidrs: [fd00::1/128]}")
	if err != nil || !slices.Equal(got["cidrs"], []netip.Prefix{netip.MustParsePrefix("fd00::1/128")}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestDecode_DoesNotTakeMappingsForStrings(t *testing.T) {
	for _, item := range []string{
		"a: b", "a:\tb", "a :b", "a:\n b", "a:", "{a:b}", `"a":b`, `a:"b"`, "a:b: c", "a:[b]", "a:&x b", "&x b, a:*x", "a:!!str b",
	} {
		if got, err := decode[shape]("{grant: [" + item + "]}"); err == nil {
			t.Errorf("%q = %q", item, got.Grant)
		}
	}
}

func TestDecode_KeepsMappingsWithoutSpaceWhereTheyAreValid(t *testing.T) {
	got, err := decode[shape]("{tags: {a:b}, any: [a:b]}")
	want, _ := decode[shape]("{tags: {a: b}, any: [{a: b}]}")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
