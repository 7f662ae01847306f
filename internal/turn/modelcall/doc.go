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
