// Package bounded buffers untrusted input within a memory limit.
package bounded
