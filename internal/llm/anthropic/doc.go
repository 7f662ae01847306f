// Package anthropic implements [model.Port] for Anthropic's Messages API and compatible
// endpoints.
//
// Requests stream and carry prompt cache breakpoints. Tool schemas are sent byte for byte
// unless the API would reject them. Unknown events and blocks are ignored. A paused response is
// sent back and continued. Thinking blocks are returned as state parts. For models that bind
// thinking to the preceding system prompt, tools and messages, a block is sent back only while
// those are unchanged.
//
// The package reads no environment variables: the address and key come from [Options].
package anthropic
