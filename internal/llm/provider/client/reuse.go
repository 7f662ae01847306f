package client

import (
	"bytes"
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// sharedItems is one or more encoded list items. A body refers to them without a copy.
type sharedItems []byte

// Reusable returns how many leading messages may be passed to [Request.Reuse]. A Run does not keep images and files in
// memory, so the count ends at the first one.
func (r Request) Reusable(messages []model.Message) int {
	if r.memo == nil {
		return 0
	}
	if i := slices.IndexFunc(messages, HasMedia); i >= 0 {
		return i
	}
	return len(messages)
}

// Reuse returns the list items that encode messages, and the encoder's state after them. It calls encode only for
// messages[from:], which the Run's previous request lacked. The state is nil at the first message. format must identify
// everything other than the messages and quirks that the items depend on.
func (r Request) Reuse(format string, messages []model.Message, encode func(from int, state any) ([]any, any)) (items []any, state any, err error) {
	if len(messages) == 0 {
		return nil, nil, nil
	}
	encoding, err := r.memo.Encode([...]any{r.Origin, r.Quirks, format}, messages, func(earlier provider.Encoding, from int) (provider.Encoding, error) {
		added, state := encode(from, earlier.State)
		out := &writer{Buffer: bytes.NewBuffer(slices.Grow(earlier.Text, sizeOf(added)))}
		for _, item := range added {
			if out.Len() > 0 {
				out.WriteByte(',')
			}
			if err := write(out, item); err != nil {
				return provider.Encoding{}, err
			}
		}
		return provider.Encoding{Text: out.Bytes(), State: state}, nil
	})
	if len(encoding.Text) > 0 {
		items = []any{sharedItems(encoding.Text)}
	}
	return items, encoding.State, err
}
