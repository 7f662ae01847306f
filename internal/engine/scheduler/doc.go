// Package scheduler decides which Runs a process executes, and when.
//
// A Run gets here in one of two ways. Admission creates it and takes a [Reservation] for it, or the scheduler finds it
// in the store without an owner and claims it. These terms are used throughout:
//
//   - A slot is the capacity for one executing Run. A process has a limited number, and so has each tenant.
//   - The owner of a Run is the process that executes it, as recorded in the Run's journal. To claim a Run is to append
//     the record that names this process as its owner.
//   - A process serves while a call of Runtime.Serve is active. Only then does it poll the store for unowned Runs.
//   - An inspection reads a Run from the store, so that the scheduler can decide what to do with it.
//   - A [Handle] receives a Run's records and text for a caller.
//
// One actor owns the slots, the claims, the waiting Runs and the handles. Its decisions are a pure state machine
// (machine.go, claims.go and polling.go), which turns events into effects (events.go). A Run that the machine knows is
// in one of four phases (entry.go):
//
//	waiting    no actor and no slot; a timer or a store listing wakes it
//	checking   a worker reads its journal
//	claiming   the same, with a slot in which to execute it afterwards
//	executing  a Run actor has it
//
// The machine's view can differ from the store's, for example after an append that committed but returned an error. The
// store is the source of truth, so the scheduler periodically reconciles the two: it lists the Runs that the store
// attributes to this process, compares them with those that it executes, and inspects each one that differs. It does
// not need to know why they diverged. A decision on stale data is safe, because every claim is an append at an expected
// sequence number, which fails if another process wrote first.
//
// Polling alone would delay an approval until the next listing. So code that appends to a Run which it does not own
// also sends a hint (hints.go). A hint only advances an inspection that polling would make later, so a lost hint costs
// only time.
//
// # Crashes
//
// The machine, the unprocessed events and the pending effects are stored outside the actor, so an actor restart delays
// requests but loses none. The [Lease] is renewed by its own goroutine, because a restart backoff can be longer than
// the lease.
package scheduler
