// Package etcdtest runs a private etcd server on loopback. The server stops when the test finishes or its process dies.
//
// [Start] runs the installed etcd on a temporary directory. [Server.Crash] and [Server.Resume] simulate an
// outage.
//
// If etcd is not installed, the test is skipped, or fails if CI=true is set.
package etcdtest
