package cel

import (
	"slices"
	"strings"
	"testing"
)

// These are the names of the previous release. A new name belongs in additions until it has been released.
const (
	oldVariables = `args labels metadata scope.principal scope.tenant skills spec tool tool.class tool.kind tool.name tool.server unknown
		unknown_args`
	oldFunctions = `!_ -_ _!=_ _%_ _&&_ _*_ _+_ _-_ _/_ _<=_ _<_ _==_ _>=_ _>_ _?._ _?_:_ _[?_] _[_] __not_strictly_false__ _in_ _||_ bool
		bytes contains double duration dyn endsWith first getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear getHours
		getMilliseconds getMinutes getMonth getSeconds hasValue in int last matches optional.none optional.of
		optional.ofNonZeroValue optional.unwrap or orValue size startsWith string sum timestamp trusted type uint unwrapOpt value`
	oldMacros = `all exists exists_one filter has map optFlatMap optMap`
)

func TestAdditions_CoverEveryNewName(t *testing.T) {
	env, err := environment()
	if err != nil {
		t.Fatal(err)
	}
	isIn := func(list, name string) bool { return slices.Contains(strings.Fields(list), name) }
	isInternal := func(name string) bool { return strings.HasPrefix(name, "@") } // a condition cannot spell it
	for _, variable := range env.Variables() {
		if name := variable.Name(); !isInternal(name) && !isIn(oldVariables, name) && !slices.Contains(additions, name) {
			t.Errorf("an older process cannot read the variable %s; add it to additions", name)
		}
	}
	for name := range env.Functions() {
		if !isInternal(name) && !isIn(oldFunctions, name) && !slices.Contains(additions, name+"()") {
			t.Errorf("an older process cannot read the function %s; add it to additions", name)
		}
	}
	for _, macro := range env.Macros() {
		if !isIn(oldMacros, macro.Function()) {
			t.Errorf("an older process cannot read the macro %s; make usedIn find the calls of macros", macro.Function())
		}
	}
}

func TestUsedIn_FindsOnlyRealUses(t *testing.T) {
	for expression, want := range map[string]string{
		`size(unknown_args) > 0`: "unknown_args",
		`args.lines.map(l, l.amount).sum() > 5 && size(unknown) > 0`: "",
		`unknown_args.exists(unknown_args, size(unknown_args) > 0)`:  "unknown_args",
		`labels.exists(unknown_args, .unknown_args.size() > 0)`:      "unknown_args",
		`labels.exists(unknown_args, unknown_args == "a")`:           "",
		`args.unknown_args == "unknown_args" // unknown_args`:        "",
	} {
		found, err := usedIn(expression, []string{"unknown_args"})
		if got := strings.Join(found, " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", expression, got, err, want)
		}
	}
}
