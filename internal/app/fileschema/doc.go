// Package fileschema derives the published JSON Schemas from the Go types that package
// document decodes. Descriptions come from the fields' doc comments. Only tests import it.
package fileschema
