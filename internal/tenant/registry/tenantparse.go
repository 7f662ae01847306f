package registry

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
)

// label takes the place of a file name in error messages.
const label = "policy"

// ParseTenant validates a YAML or JSON document against a configuration. It returns the settings and the
// JSON form to store.
func ParseTenant(c config.Config, name string, data []byte) (settings policy.Tenant, stored []byte, err error) {
	var written config.Tenant
	source, err := strictyaml.Decode(label, data, &written)
	if err != nil {
		return settings, nil, err
	}
	if err := source.First(append(c.TenantProblems(name, written), written.EmptyValues(source)...)); err != nil {
		return settings, nil, err
	}
	var tree map[string]any
	if _, err := strictyaml.Decode(label, data, &tree); err != nil {
		return settings, nil, err
	}
	if stored, err = json.Marshal(tree); err != nil {
		return settings, nil, err
	}
	settings, err = DecodeTenant(stored) // what every process will read
	return settings, stored, err
}

// DecodeTenant reads a stored document.
func DecodeTenant(stored []byte) (policy.Tenant, error) {
	var written config.Tenant
	source, err := strictyaml.Decode(label, stored, &written)
	if err != nil {
		return policy.Tenant{}, err
	}
	// Validate the hosts here. The egress layer updates the hosts of all tenants atomically, so one invalid
	// host would block the update for every tenant.
	if hosts := written.Egress.DenyHosts; len(hosts) > 0 {
		trial, err := egress.New(egress.Options{Policy: egress.Policy{DenyHosts: hosts}})
		if err != nil {
			return policy.Tenant{}, failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s: %v", label, err), err)
		}
		trial.Close()
	}
	settings := TenantSettings(written)
	settings.Lifts = policy.LiftsIn(func(path string) bool { return source.Has("$." + path) })
	return settings, nil
}

// TenantSettings returns the settings that a document describes.
func TenantSettings(written config.Tenant) policy.Tenant {
	settings := policy.Tenant{
		DenyHosts:        written.Egress.DenyHosts,
		ApprovalsByOther: written.Approvals.ByOther,
		Lifts:            written.Lifts(),
	}
	if series := written.Approvals.Series; series != nil {
		settings.SeriesTools = series.Tools
	}
	copyFields(&settings, written)
	return settings
}

// copyFields copies the fields that two structs have in common, so that no new setting is left out.
func copyFields(to, from any) {
	for field, value := range reflect.ValueOf(from).Fields() {
		if target := reflect.ValueOf(to).Elem().FieldByName(field.Name); target.IsValid() {
			target.Set(value.Convert(target.Type()))
		}
	}
}
