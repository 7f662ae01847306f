package model

import "encoding/json"

// PartType is the type of a [Part].
type PartType string

// The part types.
const (
	// PartText is plain text.
	PartText PartType = "text"
	// PartImage is an image.
	PartImage PartType = "image"
	// PartFile is other binary content, such as a PDF.
	PartFile PartType = "file"
	// PartState is opaque provider state, such as signed or encrypted reasoning.
	PartState PartType = "state"
	// PartToolCall marks the position of a tool call: the nth such part of a message corresponds to its nth
	// [ToolCall]. It may carry provider state that belongs to the call.
	PartToolCall PartType = "tool_call"
)

// Part is one element of a message's ordered content.
type Part struct {
	Type PartType `json:"type"`
	// Text is the content of a text part. In an image or file part it is the placeholder
	// that is sent to a model that does not accept the data.
	Text string `json:"text,omitempty"`
	// Name is a file's name, or the provider's field or block name for State.
	Name string `json:"name,omitempty"`

	// MediaType is the MIME type of Data, in lower case. It has a parameter only if a text file was declared to be
	// in another encoding than UTF-8, as in "text/csv; charset=windows-1250".
	MediaType string `json:"media_type,omitempty"`
	// Data is the content of an image or file. It is shared and must not be modified.
	Data []byte `json:"-"`
	// Digest identifies Data within one tenant. The runtime sets it.
	Digest string `json:"digest,omitempty"`
	// StoredBytes is the size of data that stays in the journal's store; Data is then nil. It is
	// never set in a [Request].
	StoredBytes int `json:"-"`

	// State is a JSON value that goes back to its provider unchanged.
	State json.RawMessage `json:"state,omitempty"`
	// Origin is set by the port that produced State, which uses it to decide whether
	// State is valid in a later request. The runtime does not interpret it.
	Origin string `json:"origin,omitempty"`
	// Endpoint is the name of the endpoint that produced State; "" is the default one.
	// The runtime sets it, and removes State from requests to any other endpoint.
	Endpoint string `json:"endpoint,omitempty"`
}
