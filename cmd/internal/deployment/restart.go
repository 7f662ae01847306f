package deployment

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// needsNoRestart matches the settings that may change while a process serves. Those are the settings that
// [Deployment.Reload] applies, apart from the prices. They also include default_scope, which only other commands read.
// Every other setting needs a restart, including one that is added later.
var needsNoRestart = regexp.MustCompile(`^(tenants|rules|bind|labels|trusted_tools|pins|retention|quotas|default_scope|` +
	`egress\.(allow_cidrs|allow_http|allow_hosts|deny_hosts)|approvals\.(selectors|always|never|by_other|series)|telemetry\.content)$`)

// plainKey matches the keys of a map that may be logged. Others, such as a URL, may hold a secret.
var plainKey = regexp.MustCompile(`^[\w.-]+$`)

// changesNeedingRestart returns the sorted names of the settings, such as model.base_url, that differ between the
// configuration of a serving process and its changed file, and that a reload does not apply. It returns no values, because
// they may hold secrets.
func changesNeedingRestart(serving, changed config.Config) []string {
	names := changedSettings("", reflect.ValueOf(serving), reflect.ValueOf(changed))
	slices.Sort(names)
	return slices.Compact(names)
}

// changedSettings compares two values of the setting with the given name. An invalid value stands for a missing one.
func changedSettings(name string, before, after reflect.Value) []string {
	before = reflect.Indirect(before)
	after = reflect.Indirect(after)
	switch {
	case needsNoRestart.MatchString(name), !before.IsValid() && !after.IsValid():
		return nil
	case !before.IsValid() || !after.IsValid():
		return []string{name}
	case reflect.DeepEqual(before.Interface(), after.Interface()):
		return nil
	case before.Kind() == reflect.Map:
		return changedEntries(name, before, after)
	case before.Kind() == reflect.Struct:
		return changedFields(name, before, after)
	default:
		return []string{name}
	}
}

func changedEntries(name string, before, after reflect.Value) (names []string) {
	for _, key := range append(before.MapKeys(), after.MapKeys()...) {
		changed := changedSettings(name+"."+key.String(), before.MapIndex(key), after.MapIndex(key))
		if len(changed) > 0 && !plainKey.MatchString(key.String()) {
			return []string{name}
		}
		names = append(names, changed...)
	}
	return names
}

func changedFields(name string, before, after reflect.Value) (names []string) {
	for field, value := range before.Fields() {
		if !field.IsExported() {
			return []string{name}
		}
		if before.Type() == reflect.TypeFor[config.Model]() && field.Name == "Prices" {
			continue
		}
		setting := settingOf(name, field)
		names = append(names, changedSettings(setting, value, after.FieldByIndex(field.Index))...)
	}
	return names
}

// settingOf returns the name of the setting that a field holds. parent is the name of its struct's setting.
func settingOf(parent string, field reflect.StructField) string {
	key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	if key == "" { // the field is a part of one value, as in the URL of a store
		return parent
	}
	return strings.TrimPrefix(parent+"."+key, ".")
}
