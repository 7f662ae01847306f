package client

import (
	"slices"
)

// itemBytes is the approximate memory of an empty tool call, content block or output item.
const itemBytes = 256

// Meter measures the content of a response as it is decoded, without the framing of its events. Package endpoint fails
// a response whose content exceeds 32 MiB.
type Meter struct {
	size      int
	output    int
	discarded []string
}

// The kinds of content that a decoder discards.
const (
	Images    = "images"
	Audio     = "audio"
	Citations = "citations"
)

// Discard records that the response had a kind of content that is not kept, such as [Images].
func (m *Meter) Discard(kind string) {
	if !slices.Contains(m.discarded, kind) {
		m.discarded = append(m.discarded, kind)
	}
}

// Discarded returns the kinds that were passed to [Meter.Discard].
func (m *Meter) Discarded() []string { return m.discarded }

// Grow adds n bytes to the size of the content. n is negative when content is replaced by something shorter.
func (m *Meter) Grow(n int) { m.size += n }

// AddItem adds a tool call, content block or similar item that has n bytes of content.
func (m *Meter) AddItem(n int) { m.size += itemBytes + n }

// ContentBytes returns the size of the content so far.
func (m *Meter) ContentBytes() int { return m.size }

// AddOutput counts n bytes of text, reasoning or a tool call. They are the basis for estimating the tokens of a response that
// ends early, so they exclude signatures, encrypted state, and text that the stream repeats in another field.
func (m *Meter) AddOutput(n int) { m.output += n }

// OutputBytes returns the sum of the bytes that were passed to [Meter.AddOutput].
func (m *Meter) OutputBytes() int { return m.output }
