package pins

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// verdictCacheBytes limits the estimated size of the cached verdicts, and entryBytes is the fixed cost of a
	// verdict or of a tool in it.
	verdictCacheBytes = 64 << 20
	entryBytes        = 256
	// One server causes at most logBurst log lines, and then one per logInterval. A line names at most
	// maxLoggedTools tools.
	logBurst       = 20
	logInterval    = time.Minute
	maxLoggedTools = 20
	maxLoggedChars = 128
)

// Reviewer applies the current pins to tool lists. It is safe for concurrent use and does not block.
type Reviewer struct {
	logger   *zap.Logger
	current  atomic.Pointer[Set]
	verdicts *cache.Cache[verdictKey, verdict]
	// logLimits maps the address of a pinned server to its *rate.Limiter.
	logLimits sync.Map
	withheld  atomic.Int64
}

type verdictKey struct {
	pinned *Server
	etag   string
	// instructionsDiffer is part of the key so that changed instructions are logged.
	instructionsDiffer bool
}

// verdict is the result of comparing a list's tools with the pins.
type verdict struct {
	// withheld holds the replacements of the tools that differ, by name.
	withheld map[string]*messages.Tool
	// etag identifies the list after the replacements.
	etag string
}

// NewReviewer returns a reviewer with initial pins, which may be nil.
func NewReviewer(initial *Set, logger *zap.Logger) *Reviewer {
	r := &Reviewer{logger: logger, verdicts: cache.New[verdictKey, verdict](verdictCacheBytes)}
	r.current.Store(initial)
	return r
}

// Pins returns the current pins.
func (r *Reviewer) Pins() *Set { return r.current.Load() }

// Swap replaces the pins and returns the previous ones.
func (r *Reviewer) Swap(next *Set) *Set { return r.current.Swap(next) }

// Withheld counts the tools and instructions that Review has removed, once for each call.
func (r *Reviewer) Withheld() int64 { return r.withheld.Load() }

// Review returns the list that a caller may use. Tools that differ from the server's pins have no definition in
// it, and instructions that differ are omitted. It returns snapshot itself, which may be nil, if nothing differs.
func (r *Reviewer) Review(target *messages.Target, snapshot *messages.Snapshot) *messages.Snapshot {
	pinned := r.Pins().For(target.GetKey().GetUrl())
	if pinned == nil || snapshot == nil {
		return snapshot
	}
	key := verdictKey{pinned, snapshot.GetEtag(), !pinned.acceptsInstructions(snapshot.GetInstructions())}
	found, cached := r.verdicts.Get(key)
	if !cached {
		var size int
		found, size = pinned.judge(snapshot)
		r.verdicts.Put(key, found, size)
	}
	if len(found.withheld) == 0 && !key.instructionsDiffer {
		return snapshot
	}
	if !cached {
		r.log(target, key, found)
	}
	reviewed := &messages.Snapshot{
		Version:         snapshot.GetVersion(),
		Etag:            found.etag,
		Tools:           found.apply(snapshot.GetTools()),
		AppTools:        found.apply(snapshot.GetAppTools()),
		CacheScope:      snapshot.GetCacheScope(),
		TtlMs:           snapshot.GetTtlMs(),
		FetchedUnixMs:   snapshot.GetFetchedUnixMs(),
		ProtocolVersion: snapshot.GetProtocolVersion(),
		Stale:           snapshot.GetStale(),
		SkippedTools:    snapshot.GetSkippedTools(),
	}
	r.withheld.Add(int64(len(found.withheld)))
	if key.instructionsDiffer {
		r.withheld.Add(1)
	} else {
		reviewed.Instructions = snapshot.GetInstructions()
	}
	return reviewed
}

// judge compares a list's tools with s, and estimates the verdict's size in bytes.
func (s *Server) judge(snapshot *messages.Snapshot) (_ verdict, size int) {
	withheld := map[string]*messages.Tool{}
	digest := sha256.New()
	for _, listed := range slices.Concat(snapshot.GetTools(), snapshot.GetAppTools()) {
		if listed.GetNarrowed() {
			continue
		}
		t := toolOf(listed)
		why := toolcall.NewSincePinned
		if _, found := s.find(t); found {
			continue
		}
		if variants := s.variants(t.name); len(variants) > 0 {
			why = "changed since it was pinned: " + differences(variants[0], t)
		}
		withheld[t.name] = &messages.Tool{Name: t.name, Class: listed.GetClass(), Narrowed: true, Unpinned: why}
		digest.Write(stable.Format("%q%q", t.name, why))
		size += entryBytes + len(t.name)
	}
	if len(withheld) == 0 {
		return verdict{etag: snapshot.GetEtag()}, entryBytes
	}
	return verdict{withheld, fmt.Sprintf("%s.%x", snapshot.GetEtag(), digest.Sum(nil)[:16])}, entryBytes + size
}

// apply replaces the withheld tools. A call identifies its tool only by name, so a pinned definition is withheld
// too if the server lists another one under the same name.
func (v verdict) apply(tools []*messages.Tool) []*messages.Tool {
	if len(v.withheld) == 0 {
		return tools
	}
	tools = slices.Clone(tools)
	for i, listed := range tools {
		if replacement := v.withheld[listed.GetName()]; replacement != nil {
			tools[i] = replacement
		}
	}
	return tools
}

func (r *Reviewer) log(target *messages.Target, key verdictKey, found verdict) {
	limiter, _ := r.logLimits.LoadOrStore(key.pinned.address, rate.NewLimiter(rate.Every(logInterval), logBurst))
	if !limiter.(*rate.Limiter).Allow() {
		return
	}
	names := slices.Sorted(maps.Keys(found.withheld))
	names = names[:min(len(names), maxLoggedTools)]
	for i, name := range names {
		quoted := quoteYAML(truncate.Marked(name, maxLoggedChars))
		names[i] = quoted[1 : len(quoted)-1]
	}
	r.logger.Warn("a pinned server has changed, and the changes are withheld; review them with runtime pin --check",
		zap.String("tenant", target.GetKey().GetTenant()), zap.String("server", target.GetServer()), zap.String("url", secretname.Address(key.pinned.address)),
		zap.Strings("tools", names), zap.Int("count", len(found.withheld)), zap.Bool("instructions", key.instructionsDiffer))
}
