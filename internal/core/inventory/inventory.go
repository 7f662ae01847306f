// Package inventory lists all data that the runtime stores, and declares how each kind is erased, exported, expired,
// copied and limited per tenant.
//
// A [Row] names steps, and package lifecycle runs the steps that the rows name. For example, the row "usage totals"
// names [EraseUsage] for whole tenants only, so the erasure of one principal skips that step.
package inventory

import (
	"slices"

	"github.com/psych-systems/psych-go/messages"
)

// Row describes one kind of stored data. At most one of Tables, Resource and Note is set. A row that has none
// describes data outside the databases.
type Row struct {
	Name string
	// Tables holds qualified names: "psych_journal.runs" for PostgreSQL. SQLite omits the qualifier. A table
	// comes after those that it references, because `runtime copy` fills them in this order.
	Tables []string
	// Resource is a kind of journal.Resource.
	Resource string
	Note     *Note

	Erase  Rule[EraseStep]
	Export Rule[ExportStep]
	Expire Rule[ExpireStep]
	Limit  Limit
	// NotCopied explains why `runtime copy` omits the data. It copies all other tables, with their notes and resources.
	NotCopied string
}

// Rule is a step that handles the data, or the reason why there is none.
type Rule[S ~int] struct {
	Step S
	// TenantOnly skips the step for a single principal.
	TenantOnly bool
	// Why explains a missing step or TenantOnly.
	Why string
}

// Applies reports whether the rule has a step for a Scope.
func (r Rule[S]) Applies(scope messages.Scope) bool {
	return r.Step != 0 && (!r.TenantOnly || scope.Principal == "")
}

// Limit describes what keeps one tenant from storing without end. Either Quota or By is set.
type Limit struct {
	// Quota rejects the work that would add to the data.
	Quota *Quota
	// By names another limit, or explains why the data needs none.
	By string
	// Missing describes how the data can grow despite the limit.
	Missing string
}

// EraseStep is a part of an erasure. Steps run in the order of their values.
type EraseStep int

// The steps of an erasure.
const (
	// EraseOnStart deletes resources in the transaction that starts the erasure.
	EraseOnStart EraseStep = iota + 1
	// EraseSchedules precedes EraseRuns, because a schedule starts Runs.
	EraseSchedules
	// EraseRuns precedes the remaining steps, because a Run can recreate their data.
	EraseRuns
	EraseTokenRecords
	EraseDirectories
	EraseDeliveries
	EraseUsage
	EraseTotals
	EraseNotes
	EraseMemory
	EraseFeedback
	// EraseRevoked removes resources that stop working as soon as the erasure starts.
	EraseRevoked
	EraseSkills
	EraseMarkers
	EraseAudit
)

// ExportStep is a section of an export. Sections appear in the order of their values.
type ExportStep int

// The sections of an export.
const (
	ExportTenant ExportStep = iota + 1
	ExportSpecs
	ExportSecrets
	ExportTokens
	ExportAudit
	ExportGrants
	ExportUsage
	ExportUserUsage
	ExportTotals
	ExportDeliveries
	ExportNotes
	ExportMemory
	ExportSchedules
	ExportRuns
	ExportFeedback
	ExportFiles
)

// ExpireStep is a part of the sweep. Steps run in the order of their values.
type ExpireStep int

// The steps of the sweep.
const (
	// ExpireRuns applies the tenants' retention periods.
	ExpireRuns ExpireStep = iota + 1
	ExpireNotes
	// ExpireTokenRecords deletes expired machine tokens, client registrations and pending consents.
	ExpireTokenRecords
	// ExpireSkills deletes the skills that no Run and no published Version has.
	ExpireSkills
	// ExpireTotals deletes the totals of rules and the usage of users, once their day or month has passed.
	ExpireTotals
)

// Erasure returns the steps that erase a Scope.
func Erasure(scope messages.Scope) []EraseStep {
	return steps(scope, func(row Row) Rule[EraseStep] { return row.Erase })
}

// Export returns the sections of a Scope's export.
func Export(scope messages.Scope) []ExportStep {
	return steps(scope, func(row Row) Rule[ExportStep] { return row.Export })
}

// Sweep returns the steps that delete expired data.
func Sweep() []ExpireStep {
	return steps(messages.Scope{}, func(row Row) Rule[ExpireStep] { return row.Expire })
}

func steps[S ~int](scope messages.Scope, ruleOf func(Row) Rule[S]) (ordered []S) {
	for _, row := range Rows {
		if rule := ruleOf(row); rule.Applies(scope) {
			ordered = append(ordered, rule.Step)
		}
	}
	slices.Sort(ordered)
	return slices.Compact(ordered)
}

// Resources returns the kinds of resources that a step erases.
func Resources(step EraseStep) (kinds []string) {
	for _, row := range Rows {
		if row.Resource != "" && row.Erase.Step == step {
			kinds = append(kinds, row.Resource)
		}
	}
	return kinds
}

// HasResource reports whether a kind of resource is listed.
func HasResource(kind string) bool {
	return kind != "" && slices.ContainsFunc(Rows, func(row Row) bool { return row.Resource == kind })
}
