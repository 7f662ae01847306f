package registry

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// releasedFields lists the fields of the previous release. A new field belongs in addedFields until it has been released.
const releasedFields = `allow budget budget.daily budget.daily.max_cost budget.daily.max_tokens budget.monthly budget.monthly.max_cost
	budget.monthly.max_tokens budget.per_user.daily budget.per_user.daily.max_cost budget.per_user.daily.max_tokens
	budget.per_user.monthly budget.per_user.monthly.max_cost budget.per_user.monthly.max_tokens credentials delete_runs
	describe egress egress.deny_hosts launchers max_processes model_credentials models retention retention.gateway_calls
	retention.runs rules rules.*.name rules.*.reason rules.*.then rules.*.tools rules.*.total.max rules.*.total.of
	rules.*.total.per rules.*.total.period rules.*.when servers specs webhooks webhooks.*.credential webhooks.*.events
	webhooks.*.former_credentials webhooks.*.gateway_calls webhooks.*.metadata webhooks.*.url
	approvals approvals.by_other budget.per_user identity_urls rules.*.total
	approvals.series approvals.series.tools bind bind.*.arguments bind.*.except bind.*.tools values`

func TestAddedFields_CoverEveryNewField(t *testing.T) {
	fields := fieldsOf("", reflect.TypeFor[config.Tenant]())
	for _, path := range fields {
		if !slices.Contains(strings.Fields(releasedFields), path) && !slices.Contains(addedFields, path) {
			t.Errorf("an older process cannot read the field %s; add it to addedFields", path)
		}
	}
	for _, path := range addedFields {
		if !slices.Contains(fields, path) {
			t.Errorf("this release has no field %s", path)
		}
	}
}

func fieldsOf(prefix string, of reflect.Type) (paths []string) {
	switch of.Kind() {
	case reflect.Pointer:
		return fieldsOf(prefix, of.Elem())
	case reflect.Slice, reflect.Map:
		return fieldsOf(prefix+"*.", of.Elem())
	case reflect.Struct:
		for field := range of.Fields() {
			if !field.IsExported() {
				continue
			}
			name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
			paths = append(paths, prefix+name)
			paths = append(paths, fieldsOf(prefix+name+".", field.Type)...)
		}
		return paths
	default:
		return nil
	}
}
