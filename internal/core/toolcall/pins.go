package toolcall

// NewSincePinned is the field Unpinned of a listed tool whose name the pins lack. Any other value describes how a pinned tool
// has changed.
const NewSincePinned = "new since the server was pinned"
