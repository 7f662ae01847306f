package config

// WhyNot implements strictyaml.Explainer.
func (HTTP) WhyNot(field string) string {
	switch field {
	case "token", "api_key", "password", "auth":
		return "set tokens to a file that runtime token writes, or configure oidc"
	case "url", "base_url":
		return "use public_url"
	case "https", "ssl", "cert":
		return "use tls: {certificate: FILE, key: FILE}"
	default:
		return listenHint(field, "127.0.0.1:8080")
	}
}

// WhyNot implements strictyaml.Explainer.
func (OIDC) WhyNot(field string) string {
	switch field {
	case "client_secret":
		return "the console signs in from the browser and cannot keep a secret; register a public client, such as a single-page application"
	case "redirect_uri", "redirect_url":
		return "the redirect URI is the console's URL, such as https://agents.example.com/console/; register it at the provider"
	default:
		return ""
	}
}

// WhyNot implements strictyaml.Explainer.
func (Serving) WhyNot(field string) string {
	if field == "listen" || listenHint(field, "") != "" {
		return httpHint
	}
	return ""
}

// WhyNot implements strictyaml.Explainer.
func (Cluster) WhyNot(field string) string { return listenHint(field, "10.0.0.1:7701") }

const httpHint = "the API's address is set under http, as in listen: 127.0.0.1:8080"

// listenHint returns advice if field is another program's name for a listening address or a part of it.
func listenHint(field, example string) string {
	switch field {
	case "port", "host", "hostname", "address", "addr", "bind":
		return "write the host and port in listen, as in listen: " + example
	default:
		return ""
	}
}
