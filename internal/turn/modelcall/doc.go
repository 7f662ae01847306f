package modelcall

// # The queue for a rate limit
//
// The queue helps only if sending less leads to fewer rejections. If the provider rejects up to half of the requests
// whatever their rate, the queue therefore delays nothing, and each request backs off by itself. A larger share looks
// like a limit: chats wait several times as long, and at about 70%, Runs reach their deadline.
//
// If the provider requests a delay of over a minute, as at a daily limit, that user's requests go to their fallback
// without waiting. If several users get such a delay and no request succeeds, so do all users' requests. A Run that
// reaches its deadline in the queue reports the last rejection of that Run or of its Scope, and never the text that
// another Scope received.
//
// The queue has these known costs:
//
//   - In a peak of chats alone, there is no batch to hold back, and the slowest chats wait longer.
//   - After an incident, chats stay slow until the queue has sped up again, which takes one to several minutes.
//   - If one user has a low limit at a gateway and the provider briefly rejects everything, other busy users take turns
//     with that user for up to a minute.
//   - If the provider limits concurrent requests, or also rejects at random, the queue leaves part of the limit unused.
//   - If the limit resets only once a minute, a batch can use it up early, and chats then wait for the reset.
//   - Without Retry-After, the queue keeps trying higher rates, so chats under a low limit wait longer.
//
// # Simpler requests
//
// Later turns keep a shorter history, or omit earlier reasoning, only if the full request was rejected twice or the
// model wrote a summary.
//
// If two turns in a row find that the endpoint rejects the Spec's effort or output limit even in a probe, the rest of
// the Run goes without that effort, or with the lower limit. The next Run tries the Spec's settings again.
//
// An empty response may be deliberate, as after "stay out of this unless I ask". So the Run removes no history if that
// response counts output tokens, or if the model answers a probe that follows the whole history. That probe covers only
// a response to a user's short message: at most 8 KiB, of which 4 KiB may be text files, and no other attachments.
//
// # Blocked and stopped conversations
//
// A Run is blocked if a content filter rejects its request with an error status or stops the response before any
// output, or if Claude refuses, also behind LiteLLM. Gemini's RECITATION concerns only the response, and does not
// count. The cause of a block stays in the conversation, so later messages could fail too. The next Run still sends
// everything. If that is blocked as well, it tries without the partial responses and the user's messages of blocked
// Runs, starting with the latest.
//
// A provider's stop is no block, so later Runs omit nothing to get past it. No retry, simpler request, fallback or
// closing turn follows a stop, even if it was the response to a probe or to a request for a summary.
