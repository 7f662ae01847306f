// Package openai implements [model.Port] for the chat completions and Responses APIs, as
// served by OpenAI and compatible providers.
//
// Requests stream, and Responses requests set store to false. Tool schemas are sent byte for
// byte unless the API would reject them. Reasoning is returned as state parts, which are sent
// back only to the endpoint and model that produced them. If a provider rejects a setting,
// a tool schema, an image or the form of the history, the client adapts the request.
//
// The package reads no environment variables: the address and key come from [Options].
package openai
