package warning

import (
	"crypto/sha256"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/model"
)

const (
	// logInterval is the least time between two log lines of one kind.
	logInterval = time.Minute
	// lastingInterval is the least time between two warnings about one lasting property.
	lastingInterval = 24 * time.Hour
	// maxLasting limits the lasting properties that a Reporter remembers. One that it forgets warns again.
	maxLasting = 1 << 15
)

// RunLogger is the name of the logger for the lines about a Run. A command that prints the Run's records can drop them.
const RunLogger = "runs"

// Reporter counts and logs the warnings of one runtime. It is safe for concurrent use, and none of its methods blocks. A nil
// Reporter does nothing.
type Reporter struct {
	logger, runLogger *zap.Logger

	mu     sync.Mutex
	counts map[Code]int64
	lines  map[string]line
	// lasting holds when each lasting property last warned. Its keys are digests, so an erasure need not clear it.
	lasting map[[sha256.Size]byte]time.Time
	// tenantLines throttles [Reporter.LogForTenant].
	tenantLines tenantLines
}

// line is the state of one kind of log line.
type line struct {
	written time.Time
	// suppressed counts the lines that were left out since.
	suppressed int
}

// NewReporter returns a Reporter that writes to logger.
func NewReporter(logger *zap.Logger) *Reporter {
	return &Reporter{
		logger:    logger,
		runLogger: logger.Named(RunLogger),
		counts:    map[Code]int64{},
		lines:     map[string]line{},
		lasting:   map[[sha256.Size]byte]time.Time{},
	}
}

// Report counts a loss, and logs it with the given fields unless its code was logged within the last minute. The fields must
// not quote a conversation.
func (r *Reporter) Report(code Code, fields ...zap.Field) {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.counts[code]++
	r.mu.Unlock()
	row, _ := Find(model.WarningCode(code))
	logger := r.runLogger
	if row.Outside {
		logger = r.logger
	}
	if suppressed, due := r.takeLine(string(code)); due {
		fields = append([]zap.Field{zap.String("code", string(code)), zap.String("cause", row.Cause)}, fields...)
		logger.Warn("something was lost", append(fields, zap.Int("suppressed", suppressed))...)
	}
}

// Log writes a line about a Run, unless one of the same kind was written within the last minute. The next line of that
// kind says how many were left out. The kinds must be few, because they are never forgotten. fields is called only if
// the line is written, so it may be slow.
func (r *Reporter) Log(kind, message string, fields func() []zap.Field) {
	if r == nil {
		return
	}
	if suppressed, due := r.takeLine(kind); due {
		r.runLogger.Warn(message, append(fields(), zap.Int("suppressed", suppressed))...)
	}
}

func (r *Reporter) takeLine(kind string) (suppressed int, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.lines[kind]
	if time.Since(last.written) < logInterval {
		last.suppressed++
		r.lines[kind] = last
		return 0, false
	}
	r.lines[kind] = line{written: time.Now()}
	return last.suppressed, true
}

// Count returns how many losses with a code have been reported.
func (r *Reporter) Count(code Code) int64 {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[code]
}

// Admit reports whether a Run of a tenant should record a warning. That is always so, unless the code is [Row.Lasting] and
// Admit has accepted the same warning for that tenant within the last day.
func (r *Reporter) Admit(tenant string, warning model.Warning) bool {
	if row, _ := Find(warning.Code); r == nil || !row.Lasting {
		return true
	}
	key := sha256.Sum256([]byte(tenant + "\x00" + string(warning.Code) + "\x00" + warning.Subject))
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.lasting[key]) < lastingInterval {
		return false
	}
	for victim := range r.lasting {
		if len(r.lasting) < maxLasting {
			break
		}
		delete(r.lasting, victim)
	}
	r.lasting[key] = time.Now()
	return true
}
