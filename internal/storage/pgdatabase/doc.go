// Package pgdatabase (plumbing) provides what all PostgreSQL stores share: connection pooling, schema migration,
// durable commits, retries during outages, and errors that never contain a password. Embedders do not need this
// package: use package journal/postgres and package tokenstore/postgres.
//
// Package postgrestest provides a server for tests.
package pgdatabase
