// Package eval runs evaluation cases: an agent's real model, gate and sub-agents, with tools that a case answers.
//
// Each trial has a runtime of its own, which has no connection pool, no host tools and a journal in memory. It
// therefore cannot contact a server, start a stdio process or write to a deployment's store.
package eval
