// Package output truncates large tool results. The model sees the start and the end, with a note on what was omitted, and
// can read the rest on demand.
//
// [Show] truncates a result and names the handle for read_tool_output. [Read] implements that tool: it returns
// a byte range, or the lines that match a pattern. Offsets count bytes of the recorded result, in which
// invalid UTF-8 is replaced with U+FFFD. Characters are never split.
//
// The package does no I/O. The caller loads the full result, and must ensure that a handle refers only to the
// Run's own results.
package output
