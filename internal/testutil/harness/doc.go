// Package harness provides the runtimes, models, servers and assertions that the
// end-to-end tests share.
package harness
