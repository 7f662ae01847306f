package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/approval"
)

const urlA, urlB = "https://a.example/", "https://b.example/"

func TestCheck_AppliesURLRulesAndCredentialBindingsWithoutAlias(t *testing.T) {
	p, err := New(map[string]Tenant{"acme": {
		Servers: map[string]string{"closed": urlA}, Allow: map[string][]string{"open": {"*"}},
		Credentials: map[string][]string{"bound": {"HTTPS://B.example:443"}, Unlisted: {}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	for use, want := range map[*Use]bool{
		{URL: urlA}:                                false,
		{URL: urlB}:                                true,
		{URL: urlB, Server: "b.example:443"}:       true,
		{URL: urlB, Server: "b.example"}:           false,
		{URL: urlB, Credential: "bound"}:           true,
		{URL: urlB + "more", Credential: "bound"}:  false,
		{URL: urlB, Secrets: []string{"unlisted"}}: false,
	} {
		use.Tenant = "acme"
		if err := p.Check(*use); (err == nil) != want {
			t.Errorf("Check(%+v) = %v", use, err)
		}
	}
}

func drawPolicy(t *rapid.T) *Policy {
	oneOf := func(values ...string) *rapid.Generator[string] { return rapid.SampledFrom(values) }
	name, url := oneOf("a", "ab"), oneOf(urlA, urlB)
	patterns := rapid.OneOf(rapid.Just([]string(nil)), rapid.SliceOfN(oneOf("a", "ab", "a*", "*"), 0, 2))
	tenant := rapid.Custom(func(t *rapid.T) Tenant {
		return Tenant{
			Servers:     rapid.MapOfN(name, url, 0, 2).Draw(t, "servers"),
			Allow:       rapid.OneOf(rapid.Just(map[string][]string(nil)), rapid.MapOfN(name, patterns, 0, 2)).Draw(t, "allow"),
			Credentials: rapid.MapOfN(oneOf("a", "*"), rapid.SliceOfN(url, 0, 2), 0, 2).Draw(t, "credentials"),
			Specs:       patterns.Draw(t, "specs"), Models: patterns.Draw(t, "models"),
			ModelCredentials: rapid.MapOfN(name, name, 0, 1).Draw(t, "keys"),
			Lifts:            []string{"allow", "specs", "models"},
		}
	})
	p, err := New(rapid.MapOfN(oneOf("acme", "*"), tenant, 0, 2).Draw(t, "tenants"))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// decisions returns what a policy permits the tenant acme, in a fixed order.
func decisions(p *Policy) (permitted []bool) {
	names := []string{"a", "ab", "abc", "z"}
	for _, name := range names {
		_, err := p.CheckModel("acme", name)
		permitted = append(permitted, err == nil, p.CheckSpec("acme", name) == nil)
		for _, other := range names {
			permitted = append(permitted, p.Tools("acme", name).Permits(other))
			for _, url := range []string{urlA, urlB} {
				permitted = append(permitted, p.Check(Use{Tenant: "acme", Server: name, URL: url, Credential: other}) == nil)
			}
		}
	}
	return permitted
}

func TestWidenings_ReportsEveryNewPermission(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before := drawPolicy(t)
		if got := Widenings(before, before); len(got) > 0 {
			t.Fatalf("an unchanged policy widens: %v", got)
		}
		// Change one setting at a time, so that the report for one setting cannot hide a missing report for
		// another.
		other := drawPolicy(t).rulesOf("acme")
		changed := slices.Repeat([]rules{*before.rulesOf("acme")}, 6)
		changed[0].servers, changed[1].tools, changed[2].bindings = other.servers, other.tools, other.bindings
		changed[3].specs, changed[4].models = other.specs, other.models
		changed[5].modelCredentials, changed[5].modelSecrets = other.modelCredentials, other.modelSecrets
		was := decisions(before)
		for setting := range changed {
			after := &Policy{tenants: map[string]*rules{"acme": &changed[setting], Unlisted: before.tenants[Unlisted]}}
			for i, permitted := range decisions(after) {
				if permitted && !was[i] && len(Widenings(before, after)) == 0 {
					t.Fatalf("setting %d widened decision %d without a report", setting, i)
				}
			}
		}
	})
}

func TestEscalations_ListsALimitedNumberOfURLs(t *testing.T) {
	old, now := Tenant{Credentials: map[string][]string{}}, Tenant{Credentials: map[string][]string{}}
	for i := range 3000 {
		old.Credentials[fmt.Sprint("key", i)] = nil
		now.Credentials[Unlisted] = append(now.Credentials[Unlisted], fmt.Sprint(urlA, i))
	}
	p, err := New(map[string]Tenant{"acme": old})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := p.Escalations(approval.Rules{}, "acme", now); err != nil || len(got.Widened) < maxURLChanges || len(got.Widened) > 2*maxURLChanges {
		t.Errorf("Escalations returned %d changes (%v), want about %d", len(got.Widened), err, maxURLChanges)
	}
}

func TestEscalations_HideASecretThatIsPastedAsAName(t *testing.T) {
	const pasted = "123e4567-e89b-42d3-a456-426614174000"
	mistaken := Tenant{ModelCredentials: map[string]string{DefaultModel: pasted}, Credentials: map[string][]string{pasted: {urlA}}}
	moved := Tenant{Credentials: map[string][]string{pasted: {urlB}}}
	corrected := Tenant{ModelCredentials: map[string]string{DefaultModel: "model-key"}}
	for _, change := range []struct {
		old, now Tenant
		want     string
	}{
		{corrected, mistaken, `model_credentials.default changed from "model-key" to [hidden`},
		{mistaken, moved, "now permits " + urlB},
		{mistaken, corrected, "now permits every URL"},
	} {
		p, err := New(map[string]Tenant{"acme": change.old})
		if err != nil {
			t.Fatal(err)
		}
		escalations, err := p.Escalations(approval.Rules{}, "acme", change.now)
		got := strings.Join(escalations.Widened, "; ")
		if err != nil || strings.Contains(got, pasted) || !strings.Contains(got, change.want) {
			t.Errorf("the changes are %q, %v; want %q and no secret", got, err, change.want)
		}
	}
}
