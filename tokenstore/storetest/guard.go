package storetest

import (
	"errors"
	"strconv"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/tokenstore"
)

// fence is the key that the tests use as a guard. Its owner differs from that of the grant key, so that a
// store cannot assume that a guard and the changed record have the same owner.
var fence = tokenstore.Key{
	Owner: tokenstore.Owner{Tenant: "acme", Principal: "bob", URL: "https://mcp.example.com/records?key=other"},
	Name:  "owner/default",
}

func testGuards(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	none := tokenstore.Guard{Key: fence}
	first, err := store.Swap(ctx, grant, 0, []byte("one"), none)
	testfail.On(t, err, "Swap guarded by a record's absence:")
	_, err = store.Swap(ctx, grant, first, []byte("x"), tokenstore.Guard{Key: fence, Version: first})
	checkConflict(t, "missing guard record", fence, first, 0, err)
	checkConflict(t, "Delete with a missing guard record", fence, first, 0, store.Delete(ctx, grant, first, tokenstore.Guard{Key: fence, Version: first}))
	owned := swap(t, store, fence, 0, "first owner")
	_, err = store.Swap(ctx, grant, first, []byte("x"), none)
	checkConflict(t, "guard record was created", fence, 0, owned, err)
	held := tokenstore.Guard{Key: fence, Version: owned}
	second, err := store.Swap(ctx, grant, first, []byte("two"), held, tokenstore.Guard{Key: grant, Version: first})
	if err != nil || second <= owned {
		t.Fatalf("Swap with valid guards = %d, %v", second, err)
	}
	_, err = store.Swap(ctx, grant, first, []byte("x"), none)
	checkConflict(t, "the record's own version comes first", grant, first, second, err)
	_, err = store.Swap(ctx, grant, second, []byte("x"), held, tokenstore.Guard{Key: grant, Version: first})
	checkConflict(t, "the second of two guards", grant, first, second, err)
	checkRecord(t, store, fence, owned, "first owner")
	next := swap(t, store, fence, owned, "second owner")
	_, err = store.Swap(ctx, grant, second, []byte("x"), held)
	checkConflict(t, "replaced owner", fence, owned, next, err)
	checkConflict(t, "Delete by a replaced owner", fence, owned, next, store.Delete(ctx, grant, 0, held))
	checkRecord(t, store, grant, second, "two")
	testfail.Note(t, store.Delete(ctx, grant, second, tokenstore.Guard{Key: fence, Version: next}), "Delete by the new owner:")
	checkRecord(t, store, grant, 0, "")
	nameless := tokenstore.Guard{Key: tokenstore.Key{Owner: grant.Owner}}
	if _, err := store.Swap(ctx, grant, 0, nil, nameless); !errors.Is(err, tokenstore.ErrKey) {
		t.Errorf("a guard without a name got %v", err)
	}
	if err := store.Delete(ctx, grant, 0, nameless); !errors.Is(err, tokenstore.ErrKey) {
		t.Errorf("a deletion with a guard without a name got %v", err)
	}
}

// testFencing has writers take ownership from each other, each guarding its writes with its epoch. No owner
// may write after its successor's first write.
func testFencing(t *testing.T, store tokenstore.Store) {
	const owners, each = 6, 10
	ctx := testContext(t)
	var mu sync.Mutex
	wrote := map[uint64]uint64{} // record version to the writer's epoch
	var working sync.WaitGroup
	for range owners {
		working.Go(func() {
			for range each {
				before, err := store.Load(ctx, fence)
				if err != nil {
					t.Errorf("the fence cannot be read: %v", err)
					return
				}
				epoch, err := store.Swap(ctx, fence, before.Version, []byte("an owner"))
				for err == nil {
					var current tokenstore.Record
					if current, err = store.Load(ctx, grant); err != nil {
						break
					}
					var version uint64
					if version, err = store.Swap(ctx, grant, current.Version, strconv.AppendUint(nil, epoch, 10), tokenstore.Guard{Key: fence, Version: epoch}); err == nil {
						mu.Lock()
						wrote[version] = epoch
						over := len(wrote) > owners*each
						mu.Unlock()
						if over {
							return
						}
					}
				}
				if _, conflict := errors.AsType[*tokenstore.Conflict](err); !conflict {
					t.Errorf("an owner got %v", err)
					return
				}
			}
		})
	}
	working.Wait()
	newest := uint64(0)
	last, err := store.Load(ctx, grant)
	testfail.On(t, err)
	for version := uint64(1); version <= last.Version; version++ {
		switch epoch, made := wrote[version]; {
		case made && epoch < newest:
			t.Errorf("the owner of epoch %d wrote version %d after the one of epoch %d", epoch, version, newest)
		case made:
			newest = epoch
		}
	}
	if newest == 0 || string(last.Value) != strconv.FormatUint(newest, 10) {
		t.Errorf("final value = %q, want the last writer's epoch %d", last.Value, newest)
	}
}
