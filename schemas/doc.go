// Package schemas (plumbing) contains the JSON Schemas of Specs, configurations and evaluation cases, for editors. They
// describe structure only; "runtime check" also validates the values. Embedders do not need this package: use package
// spec to validate a Spec.
package schemas
