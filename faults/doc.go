// Package faults injects reproducible faults into a runtime, for tests.
//
// Attach a [Plan] with psych.Options.Faults. It can panic or restart actors, delay, drop
// or duplicate messages, slow down or disable dependencies, shift the clock, and break
// connections. A failing test prints its plan for [Replay]. docs/reference/go.md lists all
// faults and their effects.
//
// # Determinism
//
// Whether a fault triggers depends only on the seed, the location, the message type or
// operation, and its occurrence number. Scheduling may change which Run sends the third
// CallTool, but the third one is always affected. A fault with a [Fault.Tenant] counts
// only that tenant's occurrences, so the work of other tenants does not move it.
//
// # Limits
//
// Faults never affect an actor's shutdown. A message that an actor sends to itself can
// trigger a panic, but is never dropped or duplicated.
package faults
