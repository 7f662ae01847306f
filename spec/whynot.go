package spec

// WhyNot returns advice for the error about an unknown field in a file, or "".
func (Spec) WhyNot(field string) string {
	switch field {
	case "mcpServers", "servers":
		return "use mcp_servers, or import an MCP client's file with: runtime init --from FILE"
	case "version", "hash":
		return "the Version is computed from the Spec's content"
	case "tenant", "principal", "scope":
		return "the Scope is specified when a Run starts"
	case "approvals":
		return "set it in the configuration file, such as runtime.yaml; for a program's calls, set it under code_execution"
	case "rules", "labels", "pins", "trust_annotations", "launchers", "sandbox", "egress", "secrets", "authorization", "timeouts", "catalogue", "elicitation",
		"store", "token_store", "retention", "quotas", "currency", "tenants", "specs", "http", "serve", "telemetry", "cluster", "default_scope":
		return "set it in the configuration file, such as runtime.yaml"
	case "budget", "budgets", "webhooks":
		return "set it under tenants.NAME in the configuration file, such as runtime.yaml"
	case "schedule", "schedules", "cron":
		return "create a schedule with: runtime schedules create"
	default:
		return ""
	}
}

// WhyNot returns advice for the error about an unknown field in a file, or "".
func (Model) WhyNot(field string) string {
	switch field {
	case "max_tokens", "max_completion_tokens":
		return "use max_output_tokens"
	case "api", "base_url", "credential":
		return "define model endpoints in the configuration file"
	default:
		return ""
	}
}

// WhyNot returns advice for the error about an unknown field in a file, or "".
func (Server) WhyNot(field string) string {
	switch field {
	case "command", "args", "env":
		return "a Spec cannot supply a command; define it in the configuration's launchers and set launcher"
	case "authorization", "token", "api_key", "password":
		return "a Spec must not contain secrets; refer to one by name with credential"
	case "tools":
		return "tools are discovered from the server; restrict them with allow"
	case "type":
		return "use transport"
	case "deny":
		return "list the permitted tools in allow"
	default:
		return ""
	}
}
