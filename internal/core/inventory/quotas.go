package inventory

import (
	"cmp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// Quota is an operator's limit on what one tenant stores. Package quota enforces it.
type Quota struct {
	// Name is the field in the configuration file.
	Name    string
	Default int64
	// Field returns the quota's field of the settings.
	Field func(*journal.Quotas) **int64
	// Unit completes "its limit of 100", and Remedy says how a tenant gets below the limit.
	Unit, Remedy string
}

// PerCheck estimates what the work after one check adds to the quota: one item, or 1 MiB.
func (q *Quota) PerCheck() int64 {
	if strings.HasSuffix(q.Name, "_bytes") {
		return 1 << 20
	}
	return 1
}

// The quotas. Their defaults are far above ordinary use, and off where no number would be.
var (
	RunQuota = &Quota{
		"runs", journal.NoQuota, func(q *journal.Quotas) **int64 { return &q.Runs },
		"stored Runs", "delete Runs",
	}
	DefinitionQuota = &Quota{
		"tool_definition_bytes", 32 << 30, func(q *journal.Quotas) **int64 { return &q.ToolDefinitionBytes },
		"bytes of stored tool definitions", "delete Runs",
	}
	FileQuota = &Quota{
		"file_bytes", 256 << 30, func(q *journal.Quotas) **int64 { return &q.FileBytes },
		"bytes of files", "delete Runs",
	}
	// PrincipalFileQuota is counted for each [Owner].
	PrincipalFileQuota = &Quota{
		"principal_file_bytes", 16 << 30, func(q *journal.Quotas) **int64 { return &q.PrincipalFileBytes },
		"bytes of files for one user", "delete this user's Runs",
	}
	ScaledImageQuota = &Quota{
		"scaled_image_bytes", 16 << 30, func(q *journal.Quotas) **int64 { return &q.ScaledImageBytes },
		"bytes of scaled images", "wait until some expire",
	}
	UsageQuota = &Quota{
		"usage_totals", 10_000_000, func(q *journal.Quotas) **int64 { return &q.UsageTotals },
		"daily usage totals", "",
	}
	DeliveryQuota = &Quota{
		"webhook_events", 10_000_000, func(q *journal.Quotas) **int64 { return &q.WebhookEvents },
		"undelivered webhook events", "repair or remove the webhook",
	}
	AuditQuota = &Quota{
		"audit_records", 10_000_000, func(q *journal.Quotas) **int64 { return &q.AuditRecords },
		"audit records", "",
	}
	NoteQuota = &Quota{
		"notes", 10_000_000, func(q *journal.Quotas) **int64 { return &q.Notes },
		"message keys, client labels and other notes", "wait until some expire",
	}
	TokenQuota = &Quota{
		"token_records", 5_000_000, func(q *journal.Quotas) **int64 { return &q.TokenRecords },
		"OAuth records", "disconnect unused grants",
	}
	MemoryQuota = &Quota{
		"memory_bytes", 32 << 30, func(q *journal.Quotas) **int64 { return &q.MemoryBytes },
		"bytes of memory files", "delete some",
	}
	ScheduleQuota = &Quota{
		"schedules", 100_000, func(q *journal.Quotas) **int64 { return &q.Schedules },
		"schedules", "delete some",
	}
	// PrincipalScheduleQuota is counted for each [Owner].
	PrincipalScheduleQuota = &Quota{
		"principal_schedules", 100, func(q *journal.Quotas) **int64 { return &q.PrincipalSchedules },
		"schedules for one user", "delete some",
	}
	FeedbackQuota = &Quota{
		"feedback", 10_000_000, func(q *journal.Quotas) **int64 { return &q.Feedback },
		"ratings of Runs", "delete rated Runs",
	}
	DirectoryQuota = &Quota{
		"directory_bytes", journal.NoQuota, func(q *journal.Quotas) **int64 { return &q.DirectoryBytes },
		"bytes in the directories of stdio servers", "erase former users",
	}
)

// Owner returns what takes the place of the tenant in a quota that is counted for each principal.
func Owner(tenant, principal string) string { return tenant + "\x00" + principal }

// SplitOwner returns the parts of an [Owner]. For a tenant's name, isPrincipal is false.
func SplitOwner(owner string) (tenant, principal string, isPrincipal bool) {
	return strings.Cut(owner, "\x00")
}

// Quotas returns the quotas that the rows name.
func Quotas() (quotas []*Quota) {
	for _, row := range Rows {
		if quota := row.Limit.Quota; quota != nil && !slices.Contains(quotas, quota) {
			quotas = append(quotas, quota)
		}
	}
	return quotas
}

// Setting returns the operator's setting for a tenant, or nil. A field that the tenant's entry omits comes from the
// entry "*".
func (q *Quota) Setting(settings map[string]journal.Quotas, tenant string) *int64 {
	if len(settings) == 0 {
		return nil
	}
	own := settings[tenant]
	shared := settings["*"]
	return cmp.Or(*q.Field(&own), *q.Field(&shared))
}

// InvalidQuotas returns the names of the fields whose value is neither a limit nor [journal.NoQuota].
func InvalidQuotas(settings journal.Quotas) (names []string) {
	for _, quota := range Quotas() {
		if value := *quota.Field(&settings); value != nil && *value < journal.NoQuota {
			names = append(names, quota.Name)
		}
	}
	return names
}
