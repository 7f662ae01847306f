package grant

// Override holds an operator's settings for one MCP server. They take precedence over
// discovery. The zero value changes nothing.
type Override struct {
	// AssumeS256 uses PKCE with S256 even if the metadata does not advertise it.
	AssumeS256 bool
	// OmitOfflineAccess requests the scope offline_access only if the Spec or the MCP server names it. By default a
	// login also requests it if the authorization server advertises it.
	OmitOfflineAccess bool
	// Resource replaces the resource parameter (RFC 8707) verbatim. nil sends the
	// metadata's value, and "" omits the parameter. Unless it is nil, the metadata may
	// describe any resource.
	Resource *string
	// Issuer replaces the issuer in the authorization server's metadata, which may be a
	// template. It is also used if the MCP server's metadata is unusable, or names no
	// authorization server that is acceptable and has usable metadata.
	Issuer string
	// AuthorizationEndpoint and TokenEndpoint replace the discovered endpoints.
	AuthorizationEndpoint, TokenEndpoint string
	// AuthorizationParameters are added to the authorization URL. An empty value removes
	// the parameter. The field is a pointer so that Override is comparable.
	AuthorizationParameters *map[string]string
}
