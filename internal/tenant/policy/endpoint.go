package policy

// Endpoint returns a form of a canonical address that is equal for the spellings which usually reach one server.
func Endpoint(address string) string { return endpointOf(address) }
