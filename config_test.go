package psych

import (
	"io"
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// The engine would silently ignore an option that config does not copy.
func TestConfig_CopiesEveryOption(t *testing.T) {
	options := Options{
		Store:      struct{ journal.Store }{},
		AdminStore: struct{ journal.Store }{},
		Audit:      io.Discard,
		Sandbox:    struct{ sandbox.Sandbox }{},
		Policy:     struct{ approval.Policy }{},
		Pins:       Pins{&pins.Set{}},
		MCP: &MCP{
			Secrets:    struct{ secret.Resolver }{},
			TokenStore: struct{ tokenstore.Store }{},
			Redirect:   struct{ AuthorizationRedirect }{},
		},
		Cluster: &Cluster{Leases: struct{ membership.Leases }{}},
	}
	for _, given := range []any{&options, options.MCP, options.Cluster} {
		fill(reflect.ValueOf(given).Elem())
	}
	config := options.config()
	checkCopied(t, reflect.TypeFor[Options](), config)
	checkCopied(t, reflect.TypeFor[MCP](), *config.MCP)
	checkCopied(t, reflect.TypeFor[Cluster](), struct {
		cluster.Options
		Join cluster.Join
	}{*config.Cluster, config.Join})
}

// checkCopied checks that each exported field of a struct type has a counterpart in converted that is not empty.
func checkCopied(t *testing.T, given reflect.Type, converted any) {
	t.Helper()
	for i := range given.NumField() {
		field := given.Field(i)
		if !field.IsExported() {
			continue
		}
		copied := reflect.ValueOf(converted).FieldByName(field.Name)
		isCollection := copied.Kind() == reflect.Map || copied.Kind() == reflect.Slice
		if !copied.IsValid() || copied.IsZero() || (isCollection && copied.Len() == 0) {
			t.Errorf("%s.%s does not reach the engine", given.Name(), field.Name)
		}
	}
}

// fill replaces each exported zero value in value with another one. It leaves interfaces as they are.
func fill(value reflect.Value) {
	typ := value.Type()
	switch kind := value.Kind(); {
	case kind == reflect.Struct:
		for i := range value.NumField() {
			fill(value.Field(i))
		}
	case !value.CanSet() || !value.IsZero():
	case kind == reflect.Bool:
		value.SetBool(true)
	case kind == reflect.String:
		value.SetString("set")
	case value.CanInt():
		value.SetInt(1)
	case kind == reflect.Pointer:
		value.Set(reflect.New(typ.Elem()))
	case kind == reflect.Func:
		value.Set(reflect.MakeFunc(typ, nil))
	case kind == reflect.Slice:
		value.Set(reflect.MakeSlice(typ, 1, 1))
	case kind == reflect.Map:
		value.Set(reflect.MakeMap(typ))
		value.SetMapIndex(reflect.Zero(typ.Key()), reflect.Zero(typ.Elem()))
	}
}
