package console

// The chat sends the browser's time zone with each message, and the runtime rejects a zone that it cannot load. The host may
// have no zone files, or lack the older names that browsers use, such as Asia/Calcutta.
import _ "github.com/psych-systems/psych-go/internal/base/timezone/tzdata" // registers the zones
