package router

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

func listOf(etag, scope string, size int) *messages.Answered {
	return &messages.Answered{Content: &messages.Answered_Catalogue{Catalogue: &messages.Catalogue{Snapshot: &messages.Snapshot{
		Etag: etag, CacheScope: scope, Tools: []*messages.Tool{{Name: etag, Description: strings.Repeat("x", size)}},
	}}}}
}

func unchangedOf(etag, scope string) *messages.Answered {
	answered := listOf(etag, scope, 0)
	answered.GetCatalogue().GetSnapshot().Tools, answered.Unchanged = nil, true
	return answered
}

func TestToolCache_CompletesUnchangedResponse(t *testing.T) {
	k := newToolCache(1 << 20)
	if _, complete := k.update("a/", unchangedOf("1", ""), begin); complete || k.etag("a/") != "" {
		t.Error("an unchanged response was completed from an empty cache")
	}
	k.update("a/", listOf("1", "", 10), begin)
	got, complete := k.update("a/", unchangedOf("1", ""), begin)
	if !complete || k.etag("a/") != "1" || got.GetSnapshot().GetTools()[0].GetName() != "1" {
		t.Errorf("got %v", got)
	}
	if _, complete := k.update("a/", unchangedOf("2", ""), begin); complete {
		t.Error("a list with another ETag was used")
	}
	failed := &messages.Answered{Content: &messages.Answered_Catalogue{Catalogue: &messages.Catalogue{Failure: &messages.Failure{Kind: "x"}}}}
	if got, complete := k.update("a/", failed, begin); !complete || got.GetFailure().GetKind() != "x" || k.etag("a/") != "1" {
		t.Errorf("a failure became %v", got)
	}
	if _, complete := k.update("a/", &messages.Answered{}, begin); complete {
		t.Error("an empty response counts as complete")
	}
}

func TestToolCache_SharesOnlyPublicLists(t *testing.T) {
	for scope, shared := range map[string]bool{publicScope: true, "private": false, "": false} {
		k := newToolCache(1 << 20)
		first, _ := k.update("a/", listOf("1", scope, 1000), begin)
		second, _ := k.update("b/", listOf("1", scope, 1000), begin)
		if same := first.GetSnapshot().GetTools()[0] == second.GetSnapshot().GetTools()[0]; same != shared {
			t.Errorf("in the scope %q tools are shared: %v", scope, same)
		}
		k.drop("a/")
		if held := k.size; held < 1000 {
			t.Errorf("in the scope %q, %d bytes are counted for the remaining entry", scope, held)
		}
		k.drop("b/")
		if k.size != 0 || len(k.public) != 0 {
			t.Errorf("in the scope %q, %d bytes and %d lists are left", scope, k.size, len(k.public))
		}
	}
}

// Lists are added, changed, and marked public or private at random.
func TestToolCache_TracksSizeWithinLimit(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		k := newToolCache(rapid.IntRange(0, 20_000).Draw(r, "max"))
		now := begin
		for range rapid.IntRange(1, 80).Draw(r, "steps") {
			now = now.Add(time.Second)
			name := fmt.Sprint(rapid.IntRange(0, 9).Draw(r, "name"), "/")
			etag := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(r, "etag")
			scope := rapid.SampledFrom([]string{publicScope, "private"}).Draw(r, "scope")
			from := listOf(etag, scope, 1000*len(etag))
			if rapid.Bool().Draw(r, "unchanged") {
				from = unchangedOf(etag, scope)
				from.GetCatalogue().GetSnapshot().Instructions = strings.Repeat("y", rapid.IntRange(0, 3000).Draw(r, "instructions"))
			}
			before := k.etag(name)
			got, complete := k.update(name, from, now)
			if complete != (!from.GetUnchanged() || before == etag) || (complete && got.GetSnapshot().GetTools()[0].GetName() != etag) {
				r.Fatalf("%v became %v, %v", from, got, complete)
			}
			held, users := 0, map[*publicList]int{}
			for name, list := range k.lists {
				held += list.metadataSize + len(name) + overhead
				if users[list.public]++; list.public == nil {
					held += proto.Size(&messages.Snapshot{Tools: list.snapshot.GetTools()})
				}
			}
			for etag, list := range k.public {
				if held += list.size; list.users != users[list] || list.users == 0 || list.etag != etag {
					r.Fatalf("public tools have %d users, counted %d", users[list], list.users)
				}
			}
			if held != k.size || k.size > k.max {
				r.Fatalf("%d bytes are kept, counted %d, of %d at most", held, k.size, k.max)
			}
		}
	})
}

func TestToolCache_DropsScopeOnDisconnect(t *testing.T) {
	m := &machine{cache: newToolCache(1 << 20), gathers: map[string]*gather{}}
	for _, key := range []*messages.Key{{Tenant: "a"}, {Tenant: "a", Principal: "x"}, {Tenant: "a", Principal: "xy"}, {Tenant: "ab", Principal: "x"}} {
		m.cache.update(cacheKey(&request{message: &messages.GetCatalogue{Target: &messages.Target{Key: key}}}), listOf("1", "", 10), begin)
	}
	for _, step := range []struct {
		principal string
		left      int
	}{{"x", 3}, {"", 1}} {
		if m.onGather(supervise.Asked{}, &messages.Disconnect{Tenant: "a", Principal: step.principal}, begin); len(m.cache.lists) != step.left {
			t.Errorf("disconnecting a/%s left %d lists, want %d", step.principal, len(m.cache.lists), step.left)
		}
	}
}
