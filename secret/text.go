package secret

import (
	"crypto/subtle"
	"encoding"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"

	"go.uber.org/zap/zapcore"
)

// redacted is printed in place of a secret.
const redacted = "[redacted]"

// Text holds a secret. It is printed and encoded as [redacted]; only [Text.Reveal] returns the
// value. The zero value is empty.
type Text struct {
	// value is a closure so that code that prints an enclosing struct by reflection cannot reach the secret.
	value func() string
}

var (
	_ fmt.Formatter           = Text{}
	_ json.Marshaler          = Text{}
	_ encoding.TextMarshaler  = Text{}
	_ slog.LogValuer          = Text{}
	_ zapcore.ObjectMarshaler = Text{}
)

// NewText returns a Text that holds value.
func NewText(value string) Text { return Text{value: func() string { return value }} }

// Reveal returns the value. Call it only where the secret is used.
func (t Text) Reveal() string {
	if t.value == nil {
		return ""
	}
	return t.value()
}

// IsZero reports whether there is no value.
func (t Text) IsZero() bool { return t.Reveal() == "" }

// Equal compares two values in constant time.
func (t Text) Equal(other Text) bool {
	return subtle.ConstantTimeCompare([]byte(t.Reveal()), []byte(other.Reveal())) == 1
}

// Format prints [redacted], whatever the verb.
func (Text) Format(state fmt.State, _ rune) { _, _ = io.WriteString(state, redacted) }

// String returns [redacted].
func (Text) String() string { return redacted }

// GoString returns [redacted].
func (Text) GoString() string { return redacted }

// MarshalJSON writes [redacted].
func (Text) MarshalJSON() ([]byte, error) { return json.Marshal(redacted) }

// MarshalText writes [redacted].
func (Text) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// LogValue returns [redacted].
func (Text) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalLogObject writes [redacted].
func (Text) MarshalLogObject(encoder zapcore.ObjectEncoder) error {
	encoder.AddString("secret", redacted)
	return nil
}
