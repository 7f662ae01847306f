package model

// WarningCode identifies a kind of loss, such as "fallback_answered". docs/reference/warnings.md lists the codes. Their
// values never change, but a later release may add some.
type WarningCode string

// Warning reports that something was lost, although the work continued. Warnings with the same Code and Subject count as one.
type Warning struct {
	Code WarningCode `json:"code"`
	// Subject is what the warning is about, such as a tool, a server or a model endpoint.
	Subject string `json:"subject"`
	// Text describes the loss to a user. It may quote a tenant's data.
	Text string `json:"text"`
}

// Sent holds the settings of a request as its endpoint received them. The first four fields are as in [Request].
type Sent struct {
	Temperature     *float64 `json:"temperature,omitempty"`
	TopP            *float64 `json:"top_p,omitempty"`
	MaxOutputTokens int      `json:"max_output_tokens,omitempty"`
	ReasoningEffort string   `json:"reasoning_effort,omitempty"`
	// NoOutputSchema reports that the endpoint rejects an output schema, so that only the system prompt described it.
	NoOutputSchema bool `json:"no_output_schema,omitempty"`
	// NoSystemRole reports that the system prompt was sent as a user's message.
	NoSystemRole bool `json:"no_system_role,omitempty"`
}
