//testenv:gate This package has no quick test.

// Package memory tests "runtime serve" with large results, attachments and streams under a
// memory cap.
//
// Each process runs in a new child of the test's memory cgroup, so the kernel kills it at the
// cap. Its peak is the resident set size that the kernel reports. Where the tests cannot create
// that cgroup, they skip, or fail with CI=true. They are not built with the race detector.
//
// Run them with "make test-memory", which prints each measured figure.
package memory
