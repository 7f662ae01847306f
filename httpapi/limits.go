package httpapi

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	defaultRate  = 100
	defaultBurst = 200
	// bucketTTL is how long a tenant's token bucket is kept after its last request. By then it has normally refilled,
	// so deleting it loses nothing.
	bucketTTL = 10 * time.Minute
)

// maxStreams limits a tenant's concurrent streams in this process.
var maxStreams = 1000

type limits struct {
	rate, burst int

	mu      sync.Mutex
	buckets map[string]*bucket
	// swept is when unused buckets were last deleted.
	swept   time.Time
	streams fair.Counter
}

type bucket struct {
	*rate.Limiter

	used time.Time
}

func newLimits(perSecond, burst int) *limits {
	return &limits{
		rate:    cmp.Or(perSecond, defaultRate),
		burst:   cmp.Or(burst, defaultBurst),
		buckets: map[string]*bucket{},
	}
}

func (l *limits) admit(tenant string) error {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > bucketTTL {
		l.swept = now
		maps.DeleteFunc(l.buckets, func(_ string, bucket *bucket) bool { return now.Sub(bucket.used) > bucketTTL })
	}
	tenantBucket, known := l.buckets[tenant]
	if !known {
		tenantBucket = &bucket{Limiter: rate.NewLimiter(rate.Limit(l.rate), l.burst)}
		l.buckets[tenant] = tenantBucket
	}
	tenantBucket.used = now
	if tenantBucket.AllowN(now, 1) {
		return nil
	}
	return tooMany("the tenant's rate limit is exceeded; try again later")
}

// open reserves one of a tenant's stream slots until done is called.
func (l *limits) open(tenant string) (done func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.streams.Held(tenant) >= maxStreams {
		return nil, tooMany("the tenant has too many open streams; close one and try again")
	}
	l.streams.Add(tenant, 1)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.streams.Add(tenant, -1)
	}, nil
}
