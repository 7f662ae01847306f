// Package fair shares a limited resource, such as slots or bytes, between tenants.
package fair

import "context"

type tenantKey struct{}

// WithTenant returns a context whose work waits in the given tenant's queue.
func WithTenant(ctx context.Context, tenant string) context.Context {
	return context.WithValue(ctx, tenantKey{}, tenant)
}

// Tenant returns the context's tenant. Work without one shares the queue of the tenant "".
func Tenant(ctx context.Context) string {
	tenant, _ := ctx.Value(tenantKey{}).(string)
	return tenant
}
