package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/tenant/lifecycle"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// Platform is the tenant name of the Specs that all tenants share, and of the policy for
	// unlisted tenants.
	Platform = "*"
	// AnyETag matches every state of an existing resource.
	AnyETag = "*"

	maxNameBytes = 256
)

// Errors of a [Client] match these with [errors.Is].
var (
	// ErrNotFound means that a resource does not exist or that the caller may not see it.
	ErrNotFound = errors.New("not found")
	// ErrConflict means that a resource is read-only, that its name is taken or that a quota is full.
	ErrConflict = errors.New("conflict")
	// ErrETagRequired means that a resource exists and no ETag was passed.
	ErrETagRequired = errors.New("an ETag is required")
	// ErrETagMismatch means that a resource has changed since its ETag was read.
	ErrETagMismatch = errors.New("the ETag does not match")
)

// Source is where a resource is defined.
type Source string

// The sources. SourceFile includes psych.Options.
const (
	SourceFile  Source = "file"
	SourceStore Source = "store"
)

// Meta describes a resource's origin. Only stored resources have an ETag and a time.
type Meta struct {
	Source Source `json:"source"`
	// ETag includes the quotes of the HTTP header. Methods accept it with or without them.
	ETag      string    `json:"etag,omitempty"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
}

func metaOf(entry *registry.Entry) Meta {
	return Meta{SourceStore, `"` + strconv.FormatInt(entry.Revision, 10) + `"`, entry.At}
}

// Client administers a runtime on behalf of one caller. It is safe for concurrent use.
type Client struct {
	host      *registry.Host
	data      *lifecycle.Manager
	caller    access.Caller
	fileSpecs map[string]spec.Version
	// keepsTenantSpecs is set by [Client.KeepingTenantSpecs].
	keepsTenantSpecs bool
}

// New is called by the runtime. Use psych.Runtime.Admin instead.
func New(host *registry.Host, data *lifecycle.Manager) Client {
	return Client{host: host, data: data, caller: access.Caller{
		Scope: messages.Scope{Tenant: Platform, Principal: "process"},
		Roles: []access.Role{access.Admin, access.Approver, access.Delegate, access.Operator},
	}}
}

// As returns a client that has only the given caller's permissions and names that caller in audit records.
func (c Client) As(caller access.Caller) Client {
	c.caller = caller
	return c
}

// WithSpecs returns a client that treats the Specs published from files as read-only.
func (c Client) WithSpecs(files map[string]spec.Version) Client {
	c.fileSpecs = files
	return c
}

// KeepingTenantSpecs returns a client that fails with [ErrConflict] instead of publishing a Spec for [Platform] that would
// replace tenants' own Specs of that name. Use it if Platform is only a default, which the user has not chosen.
func (c Client) KeepingTenantSpecs() Client {
	c.keepsTenantSpecs = true
	return c
}

func (c Client) isOperator() bool { return c.caller.Is(access.Operator) }

func (c Client) manages(tenant string) bool {
	return c.isOperator() || (tenant == c.caller.Scope.Tenant && tenant != Platform)
}

// beginRead authorizes a read and updates this process's in-memory copy of the stored resources.
func (c Client) beginRead(ctx context.Context, tenant string) (journal.AdminStore, error) {
	if !c.caller.Is(access.Admin) && !c.isOperator() {
		return nil, denied("this request needs the admin or operator role")
	}
	if !c.manages(tenant) {
		return nil, notFound("tenant", tenant)
	}
	store, err := c.host.Store()
	return store, cmp.Or(err, checkName("tenant", tenant), c.host.Sync(ctx))
}

// CheckWrite returns an error if the caller may not change the tenant's resources.
func (c Client) CheckWrite(tenant string) error {
	switch {
	case !c.caller.Is(access.Admin):
		return denied("this request needs the admin role")
	case !c.manages(tenant):
		return denied("changes outside the caller's own tenant also need the operator role")
	}
	_, err := c.host.Store()
	return cmp.Or(err, checkName("tenant", tenant))
}

// write commits a change to a tenant's resources, unless the tenant has been erased. The plan function returns
// the resources to write and may set the audit record's detail. CheckWrite must have been called first.
func (c Client) write(ctx context.Context, verb string, key journal.ResourceKey, plan func(detail *string) ([]journal.Resource, error)) (*registry.Entry, error) {
	if err := c.checkRate(verb); err != nil {
		return nil, err
	}
	// A change of the policy can revoke access, so it must not depend on room in the audit log.
	if key.Kind != registry.KindTenant {
		if err := c.checkAuditQuota(verb); err != nil {
			return nil, err
		}
	}
	audit := journal.AuditRecord{
		Actor:  c.caller.Scope,
		Action: key.Kind + "." + verb,
		Tenant: key.Tenant,
		Target: cmp.Or(key.Name, key.Tenant),
	}
	return c.host.Write(ctx, &audit, func() ([]journal.Resource, error) {
		if err := c.checkWritable(key); err != nil {
			return nil, err
		}
		return plan(&audit.Detail)
	})
}

// checkWritable fails if the tenant of a resource is erased or denied.
func (c Client) checkWritable(key journal.ResourceKey) error {
	current := c.host.Planes.Policy()
	if current.Erased(key.Tenant) {
		return conflict("tenant %q was erased, and its name cannot be used again", key.Tenant)
	}
	if err := current.CheckTenant(key.Tenant); err != nil && (key.Kind != registry.KindTenant || !c.isOperator()) {
		return conflict("%v; a platform admin must write its policy first", err)
	}
	return nil
}

// checkRate limits how fast a tenant's admins grow the audit log, which is never pruned. Deletions and
// revocations are exempt, because their number is limited by the earlier creations.
func (c Client) checkRate(verb string) error {
	if c.isUnlimited(verb) || c.host.AllowAction(c.caller.Scope.Tenant) {
		return nil
	}
	return failure.New(failure.KindBusy, fmt.Sprintf(
		"the tenant has reached its limit of %d administrative changes and exports a day; try again later", registry.DailyActions), nil)
}

func (c Client) isUnlimited(verb string) bool {
	return verb == "delete" || verb == "revoke" || c.isOperator()
}

// checkAuditQuota rejects an action of a tenant whose audit log is full. The log never drops a record to make room,
// because a flood could then erase evidence. The exemptions are those of [Client.checkRate].
func (c Client) checkAuditQuota(verb string) error {
	if c.isUnlimited(verb) {
		return nil
	}
	if err := c.host.Quotas.Check(inventory.AuditQuota, c.caller.Scope.Tenant); err != nil {
		return failure.New(failure.KindOf(err), err.Error(), errors.Join(ErrConflict, err))
	}
	return nil
}

// quotas limits how many resources of each kind a tenant's admin may create, because every process holds all
// resources in memory.
var quotas = map[string]int{
	registry.KindSpec:      200,
	registry.KindSecret:    10_000,
	registry.KindSecretUse: 10_000,
	registry.KindToken:     100_000,
	registry.KindPurge:     100_000,
}

// maxRecentDeletions limits the rows that deleted resources of one kind leave in the store. Reaching the limit
// prevents creating resources, but never deleting them.
const maxRecentDeletions = 100_000

func (c Client) checkQuota(key journal.ResourceKey) error {
	quota, limited := quotas[key.Kind]
	if !limited || c.isOperator() {
		return nil
	}
	if c.host.Count(key.Kind, key.Tenant) >= quota {
		return conflictWith(errcode.QuotaFull, "the tenant has reached its limit of %d %s entries; only a platform admin can add more", quota, key.Kind)
	}
	return c.checkRecentDeletions(key)
}

func (c Client) checkRecentDeletions(key journal.ResourceKey) error {
	if !c.isOperator() && c.host.RecentDeletions(key.Kind, key.Tenant) >= maxRecentDeletions {
		return conflictWith(errcode.QuotaFull, "the tenant has deleted %d %s entries within a week; only a platform admin can add more for now", maxRecentDeletions, key.Kind)
	}
	return nil
}

// checkPut checks the precondition for creating or replacing a resource.
func (c Client) checkPut(key journal.ResourceKey, etag string) error {
	current := c.host.Get(key)
	name := cmp.Or(key.Name, key.Tenant)
	switch {
	case current == nil && etag == "":
		return c.checkQuota(key)
	case current == nil:
		return rejected(ErrETagMismatch, "%s %q does not exist; omit the ETag to create it", key.Kind, name)
	case etag == "":
		return rejected(ErrETagRequired, "%s %q exists; to change it, pass its current ETag as If-Match", key.Kind, name)
	}
	for tag := range strings.SplitSeq(etag, ",") {
		// A compressing proxy marks the ETag as weak.
		tag = strings.Trim(strings.TrimPrefix(strings.TrimSpace(tag), "W/"), `"`)
		if etag == AnyETag || tag == strconv.FormatInt(current.Revision, 10) {
			return nil
		}
	}
	return rejected(ErrETagMismatch, "%s %q has changed since its ETag was read; read it again", key.Kind, name)
}

// planDelete checks the precondition for deleting a resource and returns its tombstone.
func (c Client) planDelete(key journal.ResourceKey, etag string) ([]journal.Resource, error) {
	current := c.host.Get(key)
	if current == nil {
		return nil, notFound(key.Kind, cmp.Or(key.Name, key.Tenant))
	}
	return []journal.Resource{{ResourceKey: current.ResourceKey}}, c.checkPut(key, etag)
}

func checkName(field, name string) error {
	if name == "" {
		return invalid("%s is missing", field)
	}
	if len(name) > maxNameBytes || !utf8.ValidString(name) || strings.TrimSpace(name) != name || strings.ContainsFunc(name, unicode.IsControl) {
		return invalid("%s must be text of up to %d bytes, without control characters or surrounding spaces", field, maxNameBytes)
	}
	return nil
}

func rejected(cause error, format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), cause)
}

func invalid(format string, args ...any) error { return rejected(nil, format, args...) }

func conflict(format string, args ...any) error { return rejected(ErrConflict, format, args...) }

func conflictWith(code errcode.Code, format string, args ...any) error {
	return rejected(errors.Join(ErrConflict, code), format, args...)
}

func notFound(kind, name string) error {
	cause := ErrNotFound
	switch strings.ToLower(kind) {
	case "run":
		cause = errors.Join(cause, errcode.RunNotFound)
	case "spec":
		cause = errors.Join(cause, errcode.SpecNotFound)
	}
	return rejected(cause, "there is no %s %.80q", kind, name)
}

func readOnly(kind, name string) error {
	return conflictWith(errcode.ReadOnly, "%s %q is defined in the operator's files and is read-only", kind, name)
}

func denied(format string, args ...any) error {
	return failure.New(failure.KindAccessDenied, fmt.Sprintf(format, args...), nil)
}
