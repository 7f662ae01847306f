package admin

import (
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
)

// sizeQuotas limits the stored bytes of a tenant's resources, by kind. The limits exist because every process
// holds the resources in memory, and because comparing a new policy with the old one blocks other writes.
var sizeQuotas = map[string]int{registry.KindTenant: 64 << 10, registry.KindSpec: 8 << 20, registry.KindSecret: 8 << 20}

// checkSize rejects a tenant admin's write that grows a resource beyond its kind's quota.
func (c Client) checkSize(key journal.ResourceKey, data []byte) error {
	total := len(data)
	if old := c.host.Get(key); old != nil {
		total -= len(old.Data)
	}
	if c.isOperator() || total <= 0 {
		return nil
	}
	for _, entry := range c.host.List(key.Kind, key.Tenant) {
		total += len(entry.Data)
	}
	if quota := sizeQuotas[key.Kind]; total > quota {
		return conflictWith(errcode.QuotaFull, "the tenant would exceed its limit of %d KiB of %s data; only a platform admin can add more", quota>>10, key.Kind)
	}
	return nil
}
