// Package syscallfilter compiles the seccomp filters that bubblewrap applies to the model's
// programs and to stdio servers. It is empty on systems other than Linux.
package syscallfilter
