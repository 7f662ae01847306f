// Package engine builds the parts of a runtime, connects them, and starts and stops them. Package psych and the protocol
// adapters call an [Engine], which never calls back into them.
//
// Start with [New]. The subpackages hold the larger parts: admission checks and stores new Runs, scheduler executes
// them, live passes their progress to watchers, and targets turns a Spec's server into a connection.
package engine
