package journal

import "context"

// NoQuota is the value of a field of [Quotas] that removes the limit.
const NoQuota = -1

// Quotas limits what one tenant may store. A nil field is inherited, 0 permits nothing new, and [NoQuota] removes
// the limit. A full quota rejects new work, and never deletes or hides stored data.
type Quotas struct {
	// Runs limits the stored Runs, including gateway calls and the Runs of sub-agents. The default is -1, no limit.
	Runs *int64 `yaml:"runs,nonnull"`
	// ToolDefinitionBytes limits the distinct tool definitions that stored Runs refer to. The default is 32GiB.
	ToolDefinitionBytes *int64 `yaml:"tool_definition_bytes,nonnull"`
	// FileBytes limits what stored Runs have put in /files. Each version of a file counts. The default is 256GiB.
	FileBytes *int64 `yaml:"file_bytes,nonnull"`
	// PrincipalFileBytes is like FileBytes, for each of the tenant's principals. The default is 16GiB.
	PrincipalFileBytes *int64 `yaml:"principal_file_bytes,nonnull"`
	// ScaledImageBytes limits the stored copies of images that were scaled for a model. If it is full, images are scaled
	// without storing the copy. The default is 16GiB.
	ScaledImageBytes *int64 `yaml:"scaled_image_bytes,nonnull"`
	// UsageTotals limits the daily totals, of which each Spec and model adds one a day. The default is 10,000,000.
	UsageTotals *int64 `yaml:"usage_totals,nonnull"`
	// WebhookEvents limits the undelivered events. The default is 10,000,000.
	WebhookEvents *int64 `yaml:"webhook_events,nonnull"`
	// AuditRecords limits the audit log, apart from the records of deleted Runs. The default is 10,000,000.
	AuditRecords *int64 `yaml:"audit_records,nonnull"`
	// Notes limits the unexpired notes, such as message keys and the labels of gateway clients. The default is
	// 10,000,000.
	Notes *int64 `yaml:"notes,nonnull"`
	// TokenRecords limits the records in the token store. A grant has two or three. The default is 5,000,000.
	TokenRecords *int64 `yaml:"token_records,nonnull"`
	// MemoryBytes limits the files under /memory. Each counts at least 1KiB. The default is 32GiB.
	MemoryBytes *int64 `yaml:"memory_bytes,nonnull"`
	// Schedules limits the schedules, including paused and finished ones. The default is 100,000.
	Schedules *int64 `yaml:"schedules,nonnull"`
	// PrincipalSchedules is like Schedules, for each of the tenant's principals. The default is 100.
	PrincipalSchedules *int64 `yaml:"principal_schedules,nonnull"`
	// Feedback limits the ratings that the tenant's users have given to stored Runs. The default is 10,000,000.
	Feedback *int64 `yaml:"feedback,nonnull"`
	// DirectoryBytes limits the home directories and writable mounts of stdio servers on one node. The default is -1,
	// no limit.
	DirectoryBytes *int64 `yaml:"directory_bytes,nonnull"`
}

// Counter is an optional interface of a [Store]. Without it, the store's data has no [Quotas].
type Counter interface {
	// CountStored returns how much of a quota a tenant uses. The quota is named as in the configuration file, such as
	// "audit_records". The store may stop counting once it has reached limit. For "principal_file_bytes" and
	// "principal_schedules", tenant is followed by a NUL byte and the principal.
	CountStored(ctx context.Context, quota, tenant string, limit int64) (int64, error)
}
