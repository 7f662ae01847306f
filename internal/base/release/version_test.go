package release

import "testing"

func TestVersion_OmitsThePrefixOfATag(t *testing.T) {
	defer func(original string) { linkedVersion = original }(linkedVersion)
	for linked, want := range map[string]string{
		"":            sourceVersion,
		"v1.2.3":      "1.2.3",
		"v1.2.3-rc.1": "1.2.3-rc.1",
		"1.2.3":       "1.2.3",
	} {
		linkedVersion = linked
		if got := Version(); got != want {
			t.Errorf("linked with %q: Version() = %q, want %q", linked, got, want)
		}
	}
}
