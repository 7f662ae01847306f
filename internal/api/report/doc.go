// Package report defines the JSON form of servers, connections and grants that the CLI and the HTTP API share. It contains
// no secrets.
package report
