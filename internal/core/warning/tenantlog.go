package warning

import (
	"crypto/sha256"
	"time"

	"go.uber.org/zap"
)

// When a shared service fails, thousands of tenants have the same problem. So each logInterval has at most maxTenantLines
// lines. One tenant gets at most maxLinesOfTenant of them, so that it cannot hide the problems of the others.
const (
	maxTenantLines   = 10
	maxLinesOfTenant = 3
)

// tenantLines holds the lines about tenants that were written in the current interval.
type tenantLines struct {
	since   time.Time
	written []tenantLine
	// suppressed counts the lines that were left out since the last one.
	suppressed int
}

// tenantLine identifies a line by digests, so an erasure need not clear it.
type tenantLine struct{ tenant, topic [sha256.Size]byte }

// LogForTenant writes a warning about one of a tenant's problems, at most once a minute. The subject, such as a server's
// URL, distinguishes problems that have the same message. The next line says how many were left out.
func (r *Reporter) LogForTenant(tenant, subject, message string, fields ...zap.Field) {
	if r == nil {
		return
	}
	line := tenantLine{tenant: sha256.Sum256([]byte(tenant)), topic: sha256.Sum256([]byte(message + "\x00" + subject))}
	r.mu.Lock()
	suppressed, due := r.tenantLines.take(line, time.Now())
	r.mu.Unlock()
	if due {
		fields = append([]zap.Field{zap.String("tenant", tenant)}, fields...)
		r.runLogger.Warn(message, append(fields, zap.Int("suppressed", suppressed))...)
	}
}

// take reports whether a line may be written now, and if so, how many were left out before it.
func (l *tenantLines) take(line tenantLine, now time.Time) (suppressed int, due bool) {
	if now.Sub(l.since) >= logInterval {
		l.since = now
		l.written = nil
	}
	if !l.admits(line) {
		l.suppressed++
		return 0, false
	}
	l.written = append(l.written, line)
	suppressed = l.suppressed
	l.suppressed = 0
	return suppressed, true
}

func (l *tenantLines) admits(line tenantLine) bool {
	ofTenant := 0
	for _, earlier := range l.written {
		if earlier == line {
			return false
		}
		if earlier.tenant == line.tenant {
			ofTenant++
		}
	}
	return len(l.written) < maxTenantLines && ofTenant < maxLinesOfTenant
}
