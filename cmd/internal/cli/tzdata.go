package cli

import _ "github.com/psych-systems/psych-go/internal/base/timezone/tzdata" // time zones must work on hosts that have no zone files
