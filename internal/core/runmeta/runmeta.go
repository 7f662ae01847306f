// Package runmeta holds the rules for a Run's metadata: its limits, which keys belong to the runtime, and which entries a
// server receives.
package runmeta

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/plainjson"
)

// Limits of a Run's metadata. The sizes are in bytes, and keep a key with its value small enough for a database index.
const (
	MaxEntries = 16
	maxKey     = 64
	maxValue   = 512
)

// A2AContext is the key under which the A2A server stores a task's context ID.
const A2AContext = "a2a_context"

// IsInternal reports whether the runtime sets a key for its own use.
func IsInternal(key string) bool { return strings.HasPrefix(key, "psych.") || key == A2AContext }

// WithoutInternal returns the entries of metadata that the caller has set, or nil if there are none.
func WithoutInternal(metadata map[string]string) map[string]string {
	own := maps.Clone(metadata)
	maps.DeleteFunc(own, func(key, _ string) bool { return IsInternal(key) })
	if len(own) == 0 {
		return nil
	}
	return own
}

// Check fails with [failure.InvalidArguments] if metadata cannot be stored and searched.
func Check(metadata map[string]string) error {
	if len(metadata) == 0 {
		return nil
	}
	if len(metadata) > MaxEntries {
		return invalid("metadata has %d entries; the limit is %d", len(metadata), MaxEntries)
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if err := CheckKey(key); err != nil {
			return err
		}
		value := metadata[key]
		if len(value) > maxValue || !utf8.ValidString(value) || strings.ContainsRune(value, 0) {
			return invalid("metadata.%s must be at most %d bytes of UTF-8 without NUL characters", key, maxValue)
		}
	}
	return nil
}

// CheckKey is like [Check] for one key.
func CheckKey(key string) error {
	fits := key != "" && len(key) <= maxKey
	legal := utf8.ValidString(key) && !strings.Contains(key, "=") && !strings.ContainsFunc(key, unicode.IsControl)
	if !fits || !legal {
		return invalid(`metadata key %.80q must be 1 to %d bytes of UTF-8 without "=" or control characters`, key, maxKey)
	}
	return nil
}

// Select returns the entries of metadata that have one of the given keys. The result is never nil.
func Select(metadata map[string]string, keys []string) map[string]string {
	selected := map[string]string{}
	for _, key := range keys {
		if value, found := metadata[key]; found {
			selected[key] = value
		}
	}
	return selected
}

// JSON returns metadata as a JSON object with sorted keys. A server receives this text, and an approver reads it.
func JSON(metadata map[string]string) []byte {
	encoded, _ := plainjson.Marshal(metadata) // strings always encode
	return encoded
}

func invalid(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), nil)
}
