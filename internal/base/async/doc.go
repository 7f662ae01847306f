// Package async runs an actor's blocking work on other goroutines, with concurrency limits and deadlines, and delivers
// each result as exactly one message.
//
// A [Group] belongs to one instance of an actor. [Go] starts a job with a timeout, and sends its result, or
// its panic as an error, to the actor in a [Done]. The actor unwraps that with [Group.Take]. A restarted actor
// has a new group, so Take drops results from before the restart. [Group.Close] cancels everything without
// waiting, so Receive never blocks.
//
// # Limits
//
// A group runs a limited number of jobs concurrently and queues the rest. If the queue is full, the job is not
// started and its result is failure.Busy.
package async
