package runstore

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
)

// Limits of a Run's metadata. The sizes are in bytes and keep an entry indexable.
const (
	maxMetadataEntries = 16
	maxMetadataKey     = 64
	maxMetadataValue   = 512
)

// CheckMetadata fails with [failure.InvalidArguments] if metadata cannot be stored and searched.
func CheckMetadata(metadata map[string]string) error {
	if len(metadata) == 0 {
		return nil
	}
	invalid := func(format string, arguments ...any) error {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, arguments...), nil)
	}
	if len(metadata) > maxMetadataEntries {
		return invalid("metadata has %d entries; the limit is %d", len(metadata), maxMetadataEntries)
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		switch value := metadata[key]; {
		case key == "", len(key) > maxMetadataKey, !utf8.ValidString(key), strings.Contains(key, "="), strings.ContainsFunc(key, unicode.IsControl):
			return invalid(`metadata key %.80q must be 1 to %d bytes of UTF-8 without "=" or control characters`, key, maxMetadataKey)
		case len(value) > maxMetadataValue, !utf8.ValidString(value), strings.ContainsRune(value, 0):
			return invalid("metadata.%s must be at most %d bytes of UTF-8 without NUL characters", key, maxMetadataValue)
		}
	}
	return nil
}

// DraftOwnerLabel is the metadata key of an operator's draft that names the tenant whose Spec it tries, or "*".
const DraftOwnerLabel = "psych.draft_owner"
