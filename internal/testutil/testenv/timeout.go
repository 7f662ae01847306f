package testenv

import "time"

// HangTimeout is the value for every timeout or lease that a passing test never reaches. A busy machine can pause a test
// for seconds, so it is generous. A timeout that must fire belongs in a [Bubble].
const HangTimeout = time.Minute
