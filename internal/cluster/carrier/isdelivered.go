package carrier

// IsDelivered asks whether the carrier could stop without losing the response to a tool call. That is so once no request is
// open, and the routers have acknowledged those responses or have had time to do so. The response is a bool.
type IsDelivered struct{}
