// Package chat is the part that the adapters of all chat protocols share.
//
// An adapter parses a body into a [Request]. A chat client resends its message history with every request, so
// [Service.Open] must work out what is new. It starts a Run for a new message, or finds the Run whose request the
// client repeats or continues. [Service.Follow] then reports that Run to the adapter's [Encoder] until the Run finishes
// or needs the user.
//
// The server keeps no session between requests, so any node can serve the next one. Instead, each Run's metadata has
// digests of the client's message (its "labels"), by which a later request finds it, and the IDs that a client receives
// name a position in the journal; see [ID]. The model reads the history from the journal. The client's copy only
// selects a Run and shows what need not be sent again, except at the start of a thread, when its text is imported.
//
// # A retry without a key
//
// If an unstreamed request has no idempotency key and would start a Run, the service looks for an earlier attempt by
// the digest in the metadata entry psych.body. Only records and exports show that entry. OpenAI's SDKs mark a retry
// with X-Stainless-Retry-Count, but LangChain.js and the AI SDK do not.
//
// Any request is rejected if the earlier Run failed or was cancelled in the last 10 seconds, after it had started a
// write. A marked retry is also rejected if that happened longer ago, or if the Run is unfinished and has a tool that
// is not known to be read-only. The rejection has the kind of that Run's error, but none of its text, because users may
// share a token.
//
// If the earlier Run was aborted without a write, and is the newest of its thread, a marked retry replaces it on a new
// branch, so that the model reads the message once. It does not do so if that would drop other input, such as a message
// that arrived between the two attempts.
package chat
