// Package pgdatabase provides what all PostgreSQL stores share: connection pooling, schema migration, durable commits,
// retries during outages, and errors that never contain a password.
//
// Package postgrestest provides a server for tests.
package pgdatabase
