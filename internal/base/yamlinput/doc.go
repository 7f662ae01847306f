// Package yamlinput holds the steps that every reader of user-written YAML shares: decoding
// the text, enforcing limits, and resolving anchors, aliases and merge keys. Its errors never quote the input.
package yamlinput
