package policy

import (
	"errors"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/gate"
)

func TestCheckSpec_TellsARemovedNameFromANewOne(t *testing.T) {
	type file = map[string]Tenant
	lists, lacks := Tenant{Specs: []string{"cl*"}}, Tenant{Specs: []string{"other"}}
	for name, test := range map[string]struct {
		files            []file
		isStored, wasNew bool
	}{
		"never listed":                {files: []file{{"acme": lacks}}, wasNew: true},
		"listed for another tenant":   {files: []file{{"acme": lacks, "globex": lists}, {"acme": lacks, "globex": lacks}}, wasNew: true},
		"listed only for the others":  {files: []file{{"acme": lacks, "*": lists}, {"acme": lacks, "*": lacks}}, wasNew: true},
		"removed":                     {files: []file{{"acme": lists}, {"acme": lacks}, {"acme": {Specs: []string{}}}}},
		"removed from *":              {files: []file{{"*": lists}, {"*": lacks}}},
		"removed with an own entry":   {files: []file{{"*": lists}, {"*": lists, "acme": lacks}}},
		"restricted at last":          {files: []file{{}, {"*": lacks}}},
		"missing in a stored policy ": {files: []file{{}}, isStored: true},
	} {
		var current *Policy
		for _, tenants := range test.files {
			next, err := New(tenants)
			if err != nil {
				t.Fatal(err)
			}
			if current != nil {
				next = next.Replacing(current)
			}
			current = next
		}
		update := current.Update(false)
		if test.isStored {
			if err := update.Set("acme", lacks, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := update.Policy().CheckSpec("acme", "claims"); err == nil || errors.Is(err, gate.ErrSpecNeverListed) != test.wasNew {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
