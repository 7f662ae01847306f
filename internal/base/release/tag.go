package release

import (
	"regexp"
	"slices"
	"strconv"
)

// Tag marks a name as that of a process of this release. A process appends it to the names by which others know it: the
// owner of its lease, and its member ID in a cluster. Every store and every release passes those names on unchanged.
const Tag = "_v" + sourceVersion

// Previous is the only older release whose processes may share a store with this one's.
const Previous = "0.18.0"

var tagPattern = regexp.MustCompile(`_v((\d+)\.(\d+)\.(\d+)(\+dev)?)`)

// Of returns the release in a name, or "" if the name has no tag.
func Of(name string) string {
	match := tagPattern.FindStringSubmatch(name)
	if match == nil {
		return ""
	}
	return match[1]
}

// IsOlder reports whether a name belongs to a process of an older release than the current one.
func IsOlder(name string) bool { return slices.Compare(rank(name), rank(Tag)) < 0 }

// Precedes reports whether a name belongs to a process of an older release than version, such as "0.7.0".
func Precedes(name, version string) bool { return slices.Compare(rank(name), rank("_v"+version)) < 0 }

// rank returns the numbers by which a name's release is ordered, or nil if the name has no tag. A development version
// comes after the release that it names.
func rank(name string) []int {
	match := tagPattern.FindStringSubmatch(name)
	if match == nil {
		return nil
	}
	var numbers []int
	for _, digits := range match[2:5] {
		number, _ := strconv.Atoi(digits) // an overflow gives the largest int
		numbers = append(numbers, number)
	}
	if match[5] != "" {
		numbers = append(numbers, 1)
	}
	return numbers
}
