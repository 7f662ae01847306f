package runstore

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Statuses lists the values that [ParseFilter] accepts for the parameter "status".
var Statuses = []string{
	string(journal.StatusRunning), string(journal.StatusSuspended), string(journal.StatusCancelling),
	string(journal.StateCompleted), string(journal.StateFailed), string(journal.StateAborted), string(journal.StateAbandoned),
}

// filterNames lists the parameters that [ParseFilter] reads.
const filterNames = "spec, version, tool, feedback, warning, tenant, principal, status, failed, kind, since, until, metadata.KEY, conversation, q, before or limit"

var errUnknown = errors.New("is unknown")

// ParseFilter returns the filter that query parameters describe. A duration is an age, so since=24h means 24 hours
// before now. An unknown, repeated or malformed parameter is a [failure.InvalidArguments] that names it. others lists
// the parameters that the caller reads itself.
func ParseFilter(query url.Values, now time.Time, others ...string) (journal.Filter, error) {
	var filter journal.Filter
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if slices.Contains(others, name) {
			continue
		}
		err := set(&filter, name, query[name], now)
		if errors.Is(err, errUnknown) {
			err = fmt.Errorf("%w; use %s", err, strings.Join(append(slices.Clip(others), filterNames), ", "))
		}
		if err != nil {
			return filter, invalid("the filter %.80q %v", name, err)
		}
	}
	if !filter.Until.IsZero() && filter.Until.Before(filter.Since) {
		return filter, invalid(`the filter "since" is later than "until"`)
	}
	return filter, runmeta.Check(filter.Metadata)
}

func set(filter *journal.Filter, name string, values []string, now time.Time) (err error) {
	if len(values) != 1 {
		return errors.New("may be given only once")
	}
	value := values[0]
	if !utf8.ValidString(value) || strings.ContainsRune(value, 0) {
		return errors.New("must be UTF-8 without NUL characters")
	}
	if key, found := strings.CutPrefix(name, "metadata."); found {
		if filter.Metadata == nil {
			filter.Metadata = map[string]string{}
		}
		filter.Metadata[key] = value
		return nil
	}
	texts := map[string]*string{
		"tenant":       &filter.Tenant,
		"principal":    &filter.Principal,
		"spec":         &filter.Spec,
		"tool":         &filter.Tool,
		"conversation": &filter.Conversation,
		"q":            &filter.Text,
		"before":       &filter.Before,
	}
	if field := texts[name]; field != nil {
		*field = value
		return nil
	}
	switch name {
	case "version":
		filter.Version = value
		err = checkVersion(value)
	case "feedback":
		filter.Feedback = map[string]int{"1": 1, "-1": -1}[value]
		err = checkChoice(value, "1", "-1")
	case "warning":
		filter.Warning = model.WarningCode(value)
		err = checkChoice(value, warning.RecordedCodes()...)
	case "status":
		filter.Status = journal.Status(value)
		err = checkChoice(value, Statuses...)
	case "failed":
		filter.Failed = value == "true"
		err = checkChoice(value, "true")
	case "kind":
		filter.Kind = journal.Kind(value)
		err = checkChoice(value, string(journal.KindAgent), string(journal.KindGateway), string(journal.KindChild))
	case "since":
		filter.Since, err = parseTime(value, now)
	case "until":
		filter.Until, err = parseTime(value, now)
	case "limit":
		filter.Limit, err = parseLimit(value)
	default:
		err = errUnknown
	}
	return err
}

func checkChoice(value string, choices ...string) error {
	if value == "" || slices.Contains(choices, value) {
		return nil
	}
	return errors.New("must be one of " + strings.Join(choices, ", "))
}

// checkVersion returns an error unless value is empty, a Version's hash, or at least its first 8 digits. Any other text
// would silently match no Run.
func checkVersion(value string) error {
	validLength := len(value) >= runindex.MinVersionDigits && len(value) <= runindex.VersionDigits
	isHex := strings.Trim(value, "0123456789abcdef") == ""
	if value != "" && (!validLength || !isHex) {
		return errors.New("must be the hash of a Version, or its start: 8 to 64 hexadecimal digits in lower case")
	}
	return nil
}

func parseLimit(value string) (int, error) {
	limit, err := strconv.Atoi(value)
	if value != "" && (err != nil || limit < 0) {
		return 0, errors.New("must be a non-negative integer")
	}
	return limit, nil
}

func parseTime(value string, now time.Time) (time.Time, error) {
	if value == "" {
		return time.Time{}, nil
	}
	if age, err := time.ParseDuration(value); err == nil && age > 0 {
		return clamp(now.Add(-age)), nil
	}
	if days, found := strings.CutSuffix(value, "d"); found {
		if count, err := strconv.ParseUint(days, 10, 16); err == nil {
			return clamp(now.UTC().AddDate(0, 0, -int(count))), nil
		}
	}
	if parsed, ok := timezone.ParseBound(value); ok {
		return clamp(parsed), nil
	}
	return time.Time{}, errors.New("must be an RFC 3339 time such as 2026-01-31T09:00:00Z, a date, or an age such as 30m, 24h or 7d")
}

// clamp limits t to the years 1970 to 2255. The result can be stored as Unix nanoseconds, and is never the zero time,
// which a filter treats as unset.
func clamp(t time.Time) time.Time {
	const lastSecond = 9e9
	return time.Unix(min(max(t.Unix(), 0), lastSecond), int64(t.Nanosecond())).UTC()
}

// DraftOwnerLabel is a metadata key of a Run that an operator has started to try out a draft of a Spec. Its value is
// the tenant that owns the Spec, or "*" for a Spec of the platform.
const DraftOwnerLabel = "psych.draft_owner"
