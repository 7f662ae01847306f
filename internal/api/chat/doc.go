// Package chat is the part that the adapters of all chat protocols share.
//
// An adapter parses a body into a [Request]. [Service.Open] aligns the request with the journal: it starts a Run,
// or finds the Run that the client repeats or resumes. [Service.Follow] then reports that Run to the adapter's
// [Encoder] until the Run finishes or needs the user.
//
// Nothing is kept between requests, so any node can serve the next one. Runs are labelled with digests of the
// client's message IDs, and the IDs that a client receives name a position in the journal; see [ID]. The client's
// copy of the history only selects a Run and shows what need not be sent again.
package chat
