package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// minFileBytes is the least that a file or directory counts, so that empty ones are limited too.
const minFileBytes = 4 << 10

// Counters returns a counter for each quota whose store can count. admin describes the store of the audit log.
func (m *Manager) Counters(admin storeext.Features) map[*inventory.Quota]quota.Counter {
	counters := map[*inventory.Quota]quota.Counter{
		inventory.DirectoryQuota: m.countDirectories,
		inventory.TokenQuota: func(ctx context.Context, tenant string, limit int64) (int64, error) {
			return tokenstore.Count(ctx, m.Tokens, tenant, limit)
		},
	}
	for _, definition := range inventory.Quotas() {
		features := m.Features
		if definition == inventory.AuditQuota {
			features = admin
		}
		if counters[definition] == nil && features.Has.Counter {
			counters[definition] = func(ctx context.Context, tenant string, limit int64) (int64, error) {
				return features.Counter.CountStored(ctx, definition.Name, tenant, limit)
			}
		}
	}
	return counters
}

// SetQuotas replaces the operator's quotas. It fails if a value is invalid, or if a durable store cannot enforce it.
func (m *Manager) SetQuotas(settings map[string]journal.Quotas) error {
	for tenant, own := range settings {
		if names := inventory.InvalidQuotas(own); len(names) > 0 {
			return failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("the quota %s of tenant %q must be 0 or more, or -1 for no limit", names[0], tenant), nil)
		}
		for _, definition := range inventory.Quotas() {
			if limit := *definition.Field(&own); limit != nil && *limit != journal.NoQuota && m.Store.Durable() && !m.Quotas.Counts(definition) {
				return storeext.Unsupported("the quota " + definition.Name)
			}
		}
	}
	m.Quotas.Set(settings)
	return nil
}

// countDirectories returns the size of a tenant's directories on this node.
func (m *Manager) countDirectories(ctx context.Context, tenant string, limit int64) (total int64, err error) {
	for _, directory := range stdio.Directories(m.Launchers, messages.Scope{Tenant: tenant}) {
		root, err := os.OpenRoot(directory.Path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		err = stdio.Walk(root, ".", func(path string, _ fs.DirEntry) error {
			info, err := root.Lstat(path)
			if err != nil {
				return err
			}
			total += min(max(info.Size(), minFileBytes), limit-total)
			if total >= limit {
				return fs.SkipAll
			}
			return ctx.Err()
		})
		_ = root.Close()
		switch {
		// A server could hide any amount in a directory that it makes unreadable.
		case errors.Is(err, fs.SkipAll), errors.Is(err, fs.ErrPermission):
			return limit, nil
		case err != nil:
			return 0, err
		}
	}
	return total, nil
}
