package storetest

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/psych-systems/psych-go/tokenstore"
)

func testTenants(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	for i, tenant := range []string{"globex", "acme", "globex"} {
		key := tokenstore.Key{Owner: tokenstore.Owner{Tenant: tenant}, Name: "grant/" + strconv.Itoa(i)}
		if _, err := store.Swap(ctx, key, 0, []byte("value")); err != nil {
			t.Fatal(err)
		}
	}
	tenants, err := tokenstore.Tenants(ctx, store)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the store is not a TenantLister")
	}
	if slices.Sort(tenants); err != nil || !slices.Equal(tenants, []string{"acme", "globex"}) {
		t.Errorf("Tenants = %q, %v", tenants, err)
	}
}
