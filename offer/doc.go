// Package offer resolves the tools of a turn. One computation decides what the model sees,
// what it may call, and what operators are shown.
//
// [Resolve] narrows and names the servers' tools for one turn, decides which servers are deferred (disclosed
// on demand), and describes the servers to the model. [Offer.Route] narrows again for each call, because the
// model can send a name that it was not shown. [Explain] reports which plane removed each tool.
// [Offer.WithOutputs] adds the tool that reads truncated results. [Offer.WithPrograms] adds the tool that runs
// programs, whose calls [Offer.RouteBinding] narrows like the model's own.
//
// The package is pure: no actors, no I/O, no clock.
package offer
