// Package postgrestest runs a private PostgreSQL server on loopback. The server stops when the test finishes or its
// process dies.
//
// [Start] runs the installed PostgreSQL on a temporary directory, with durable writes. [Server.Database]
// creates an empty database, and [Server.Crash] and [Server.Resume] simulate an outage.
//
// If PostgreSQL is not installed, the test is skipped, or fails if CI=true is set.
package postgrestest
