package toolcall

import "errors"

// ErrLostBehindProxy is a cause of the error with which a proxy reports that the server behind it did not respond to a call.
var ErrLostBehindProxy = errors.New("the server behind a proxy did not respond")
