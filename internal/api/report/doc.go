// Package report (plumbing) defines the JSON form of servers, connections and grants that the CLI and the HTTP API
// share. It contains no secrets. Embedders do not need this package: use psych.Runtime.Connections and
// psych.Runtime.Grants, or package httpapi to serve them.
package report
