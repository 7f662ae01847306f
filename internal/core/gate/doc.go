package gate

// # Open writes
//
// A write with an unknown outcome is open until an approval clears it. An approval clears at most one of the calls that
// its wait showed or counted: the one with equal arguments, none if only a cleared call has those, and otherwise the
// oldest. A cleared call stays in unknown_args, and its equal is held until one is approved.
//
// A sub-agent that continues after a wait gets the open calls of all Runs under its root, but neither their labels nor
// their approvals. If a call was made with a label that the sub-agent lacks, its arguments are omitted, because a
// refusal would show them to the sub-agent's model. If a sibling's records are unreadable, the sub-agent waits.
