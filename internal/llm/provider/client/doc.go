package client

// # Prompt caching
//
// The model's ID selects how the text that all of an agent's conversations share is marked. On the Responses API,
// GPT-5.6 and later get it as a leading developer message with prompt_cache_breakpoint. Claude gets a system block with
// cache_control, as does GPT on Chat Completions with cache_markers: true. Other models get one system prompt.
//
// Adding a tool invalidates the cache and Claude's earlier thinking. So Claude, and GPT-5.6 and later, get
// read_tool_output before any result is truncated, for about 140 tokens per request. Requests with no tools, 128 tools,
// cache_markers: false, or a tool_choice of required or any do not.
//
//   - If base_url names an Azure deployment without a version of GPT, such as prod, the Spec's model decides.
//   - If an endpoint rejects only the breakpoint, the runtime sends the developer message without it. If it rejects the
//     developer role, the runtime sends all of the text in instructions. It logs either change.
//   - Google's models under OpenRouter's IDs, such as google/gemini-4, get no markers, even with cache_markers: true.
//     Gemini caches without them, and pydantic-ai 2.85 reports that a marker can make OpenRouter bill the prompt twice.
//     We have not confirmed that.
//
// Some servers and clients list the same schema with its keys in a different order each time, which would break the
// cache. A conversation therefore keeps the order of its previous turn, also after a restart or on another node.
//
// # Rejections without a cause
//
// If a rejection names no cause, an adjustment is kept only if the full request failed twice, and then succeeded
// without that content. Finding a rejected tool takes up to 64 short requests. On OpenAI's APIs, a vague error such as
// a bare 502 also makes the client move a description of over 1,024 characters into the schema, unless the endpoint has
// accepted that description in the last ten minutes.
