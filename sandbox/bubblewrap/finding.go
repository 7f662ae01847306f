package bubblewrap

// Finding is the result of checking one prerequisite of the sandbox.
type Finding struct {
	// What names the prerequisite.
	What string
	// Missing reports that the check failed, so programs cannot run.
	Missing bool
	// Text describes the result.
	Text string

	cause error
}
