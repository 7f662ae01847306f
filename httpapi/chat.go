package httpapi

// mountChatProtocols registers the routes of chat front ends.
func (a *API) mountChatProtocols() {}
