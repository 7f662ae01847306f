package registry

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
)

// EncodeTenant returns the JSON document of valid settings, with or without the fields that hold URLs.
func EncodeTenant(settings policy.Tenant, withURLs bool) []byte {
	if !withURLs {
		settings.Servers = nil
		settings.Credentials = nil
		settings.Webhooks = nil
		settings.IdentityURLs = nil
	}
	written := config.Tenant{
		Egress:    config.TenantEgress{DenyHosts: settings.DenyHosts},
		Approvals: config.TenantApprovals{ByOther: settings.ApprovalsByOther},
	}
	if settings.SeriesTools != nil {
		written.Approvals.Series = &config.TenantSeries{Tools: settings.SeriesTools}
	}
	copyFields(&written, settings)
	data, _ := json.Marshal(treeOf(reflect.ValueOf(written))) // valid settings have finite numbers
	return data
}

// treeOf converts a value to a tree for JSON encoding, with fields named by their yaml tags. It omits nil
// lists but keeps empty ones, because in a policy a nil list can permit everything while an empty list permits
// nothing.
func treeOf(value reflect.Value) any {
	if duration, ok := value.Interface().(time.Duration); ok {
		return duration.String()
	}
	tree := map[string]any{}
	switch value.Kind() {
	case reflect.Pointer:
		return treeOf(value.Elem())
	case reflect.Struct:
		for field, member := range value.Fields() {
			if name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); name != "" && !member.IsZero() {
				tree[name] = treeOf(member)
			}
		}
	case reflect.Map:
		for key, member := range value.Seq2() {
			tree[key.String()] = treeOf(member)
		}
	default:
		return value.Interface()
	}
	return tree
}

// ChangedFields returns the sorted top-level fields in which two stored documents differ.
func ChangedFields(before, after []byte) (fields []string) {
	var old, now map[string]json.RawMessage
	// A missing document fails to decode, and then has no fields.
	_ = json.Unmarshal(before, &old)
	_ = json.Unmarshal(after, &now)
	for _, document := range []map[string]json.RawMessage{old, now} {
		for field := range document {
			if !bytes.Equal(old[field], now[field]) {
				fields = append(fields, field)
			}
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}
