// Package postgres provides a durable PostgreSQL token store that many processes can
// share.
//
// It uses the schema psych_tokens and can share the journal's database. A runtime accepts it
// only with encryption; wrap it with [tokenstore.Seal].
package postgres
