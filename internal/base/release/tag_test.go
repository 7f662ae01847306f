package release

import (
	"slices"
	"strings"
	"testing"
)

func TestRank_OrdersReleases(t *testing.T) {
	ascending := []string{"owner_abc", "a_v0.5.0", "a_v0.5.0+dev_s", "a_v0.5.1", "a_v0.9.0+dev", "m1_v0.10.0.k12.p2", "a_v1.0.0"}
	for i, newer := range ascending[1:] {
		if older := ascending[i]; slices.Compare(rank(older), rank(newer)) >= 0 {
			t.Errorf("%s is not older than %s", older, newer)
		}
	}
}

func TestOf_ReadsTheTag(t *testing.T) {
	for _, test := range []struct {
		name, release string
		older         bool
	}{
		{"owner_v2abc_s", "", true},
		{"m1.k12.p2", "", true},
		{"owner_abc_v0.8.0+dev_s", "0.8.0+dev", true},
		{"m1_v0.16.0.k12.p2", "0.16.0", true},
		{"owner_abc" + Tag, sourceVersion, false},
		{"m1" + Tag + ".k12", sourceVersion, false},
		{"owner_abc_v99.0.0_s", "99.0.0", false},
	} {
		if got, older := Of(test.name), IsOlder(test.name); got != test.release || older != test.older {
			t.Errorf("%s: release = %q, older = %t", test.name, got, older)
		}
	}
}

func TestPrevious_IsTheReleaseBeforeTheSource(t *testing.T) {
	source := rank(Tag)
	minor := source[1]
	if !strings.HasSuffix(sourceVersion, "+dev") {
		minor--
	}
	if want := []int{source[0], minor, 0}; !slices.Equal(rank("_v"+Previous), want) {
		t.Errorf("the source is %s, so Previous must be %v; also empty the lists of additions, and update journalformat", sourceVersion, want)
	}
}
