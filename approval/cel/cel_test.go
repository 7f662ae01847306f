package cel

import (
	"fmt"
	"math/big"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

func factsOf(arguments string) *gate.Facts {
	return &gate.Facts{Call: gate.Call{
		Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Metadata: map[string]string{"ticket": "7"},
		Tool:   gate.NewTool(narrow.PublicName("shop", "refund.v2"), "shop", "refund.v2", narrow.Write),
		Labels: []journal.Label{{Name: "private"}}, Arguments: []byte(arguments),
	}}
}

func mustCompile(t rapid.TB, expression string) gate.Condition {
	t.Helper()
	compiled, err := compile(expression)
	if err != nil {
		t.Fatalf("%.200s: %v", expression, err)
	}
	return compiled
}

// evaluate returns "true", "false", or "error: " and the error's text.
func evaluate(t rapid.TB, expression, arguments string) string {
	t.Helper()
	holds, err := mustCompile(t, expression).Holds(factsOf(arguments))
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprint(holds)
}

func TestCondition_Holds(t *testing.T) {
	for _, c := range []struct{ when, arguments, want string }{
		{`tool == 'shop__refund.v2' && tool.name == tool && tool.server == 'shop' && tool.class == 'write'`, `{}`, "true"},
		{`tool.kind == 'server'`, `{}`, "true"},
		{`scope.tenant == 'acme' && scope.principal == 'ann' && metadata.ticket == '7' && !('x' in metadata)`, `{}`, "true"},
		{`'private' in labels && !('untrusted' in labels) && labels.exists(l, l.startsWith('p'))`, `{}`, "true"},
		{`args.to.all(a, a.endsWith('@acme.example'))`, `{"to":["a@acme.example","b@evil.example"]}`, "false"},
		{`args.to.map(a, a + '!').filter(a, size(a) > 2) == ['bb!']`, `{"to":["a","bb"]}`, "true"},
		{`args.to.exists_one(a, a.matches('^b+$')) && matches(args.to[0], 'a')`, `{"to":["a","bb"]}`, "true"},
		{`args.m.all(k, args.m[k] > 1) && size(args.m) == 2 && args.k in args.m`, `{"k":"a","m":{"a":2,"b":3}}`, "true"},
		{`args.m == {'a': [1, null, true]} && args.m == args.n && {args.k: 1}.a == 1`, `{"k":"a","m":{"a":[1.0,null,true]},"n":{"a":[1,null,true]}}`, "true"},
		{`args.?cc.orValue([]).size() == 0 && !has(args.cc) && !('cc' in args) && args.?a == args.?b`, `{}`, "true"},
		{`args.k in ['a', 'b'] && (args.n > 1 ? args.k : 'z').contains('a')`, `{"k":"a","n":2}`, "true"},
		{`timestamp(args.at).getHours('UTC') == 9`, `{"at":"2026-01-02T09:00:00Z"}`, "true"},
		{`args.amount == 5`, `{"\u0061mount":5}`, "true"},
		{`double(args.price) * 1.5 == 3.0 && args.price % 2 == 0`, `{"price":2.0}`, "true"},
		{`args.missing > 1 || true`, `{}`, "true"},
		{`args.items.map(i, i.amount).sum() == 12.5`, `{"items":[{"amount":10},{"amount":2.5},{"amount":0}]}`, "true"},
		// map and filter append in place, which must not change a list that is used again.
		{`[args.l.map(x, x)].all(a, a + [3] == [1, 2, 3] && a + [4] == [1, 2, 4] && a == [1, 2])`, `{"l":[1,2]}`, "true"},
		{`[args.l.filter(x, x > 2)].all(a, a + [3] == [3] && a + [4] == [4] && a == [])`, `{"l":[1,2]}`, "true"},
		{`args.l.map(x, args.l.filter(y, y <= x)) == [[1], [1, 2]] && args.l == [1, 2]`, `{"l":[1,2]}`, "true"},
		{`args.items.sum() == 0 && [].sum() == 0`, `{"items":[]}`, "true"},
		{`args.items.sum() <= 0.3 && args.items.sum() >= 0.3`, `{"items":[0.1,0.2]}`, "true"},
		{`args.items.sum() == 9007199254740993`, `{"items":[9007199254740992,1]}`, "true"},
		{`double(args.items.sum()) * 1.5 == 3.0`, `{"items":[1.5,0.5]}`, "true"},
		{`args.items.sum() < 100`, `{"items":[500,-450]}`, "error: sum does not accept a negative item"},
		{`args.items.sum() < 100`, `{"items":[1,-0.5]}`, "error: sum does not accept a negative item"},
		{`args.items.sum() < 100`, `{"items":[1,"500"]}`, "error: sum needs numbers, but an item is of type string"},
		{`args.items.sum() < 100`, `{"items":[null]}`, "error: sum needs numbers"},
		{`args.items.sum() < 100`, `{"items":{"a":1}}`, "error: no such overload"},
		{`args.items.sum() < 100`, `{"items":[1e308,1e308]}`, "error: the sum is not finite"},
		{`args.items.sum() < 100`, `{"items":[9223372036854775807,9223372036854775807]}`, "false"},
		{`args.items.map(i, i.amount).sum() < 100`, `{"items":[{"price":500}]}`, "error: no such key"},
		{`size(args.to + args.?cc.orValue([])) > 1`, `{"to":["a"],"cc":null}`, "error: no such overload" + nullHint},
		{`size(args.to + args.cc) > 1`, `{"to":null,"cc":["a"]}`, "error: no such overload" + nullHint},
		{`size(args.to + args.cc) > 1`, `{"to":"a","cc":["b"]}`, "error: no such overload" + typesHint},
		{`args.seats + 's' == ''`, `{"seats":2}`, "error: no such overload" + typesHint},
		{`args.a + 's' == 'as' && args.price * 2 < 9`, `{"a":"a","price":1.5}`, "error: no such overload" + mixedHint},
		{`args.seats * args.price < 100`, `{"seats":2,"price":9.99}`, "error: no such overload" + mixedHint},
		{`args.items.map(i, i.price + i.fee).sum() < 100`, `{"items":[{"fee":2,"price":9.99}]}`, "error: no such overload" + mixedHint},

		{`args.amount <= 100`, `{}`, "error: no such key"},
		{`args.amount <= 100`, `{"amount":"5"}`, "error: no such overload"},
		{`args.amount <= 100`, `{"amount":null}`, "error: no such overload"},
		{`args.amount`, `{"amount":1}`, "error: the result is a int"},
		{`args.amount + 1 > 0`, `{"amount":9223372036854775807}`, "error: integer overflow"},
		{`has(args.cc)`, `null`, "error: the arguments are not an object"},
		{`args.amount <= 100`, `{"amount":5,"AMOUNT":9999}`, "error: two names"},
		{`args.o.task == 1`, `{"o":{"task":1,"ta\u017f\u212a":2}}`, "error: two names"},

		// A tool that ignores case would read an argument that the condition takes for absent.
		{`has(args.cc)`, `{"CC":["eve"]}`, `error: the name "CC"`},
		{`'cc' in args`, `{"CC":["eve"]}`, `error: the name "CC"`},
		{`args.?cc.orValue([]) == []`, `{"Cc":["eve"]}`, `error: the name "Cc"`},
		{`args.all.exists(m, has(m.replyTo))`, `{"all":[{"replyto":"eve"}]}`, `error: the name "replyto"`},

		// A double cannot tell neighbouring IDs apart.
		{`args.id == 1234567890123456789`, `{"id":1234567890123456789.0}`, "true"},
		{`args.id == 1234567890123456789`, `{"id":1234567890123456788.0}`, "false"},
		{`args.id == 1234567890123456789`, `{"id":1234567890123456788.5}`, "error: the number"},
		{`args.id == 18446744073709551615u`, `{"id":18446744073709551615}`, "true"},
		{`args.n > 100`, `{"n":1e300,"other":1234567890123456788.5}`, "true"},
	} {
		if got := evaluate(t, c.when, c.arguments); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s with %s = %s, want %s", c.when, c.arguments, got, c.want)
		}
	}
}

func TestCondition_ComparesNumbersByValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(-1000, 1000).Draw(t, "limit")
		cents := limit*100 + rapid.IntRange(-101, 101).Draw(t, "difference")
		value := big.NewRat(int64(cents), 100)
		spellings := []string{value.FloatString(2), value.FloatString(9), fmt.Sprint(cents, "e-2"), fmt.Sprint(cents*10, ".0E-3")}
		if value.IsInt() {
			spellings = append(spellings, value.FloatString(0))
		}
		arguments := `{"n":` + rapid.SampledFrom(spellings).Draw(t, "spelling") + `}`
		literal := fmt.Sprint(limit, rapid.SampledFrom([]string{"", ".0"}).Draw(t, "fraction"))
		order := value.Cmp(big.NewRat(int64(limit), 1))
		when := fmt.Sprintf(`[args.n < %[1]s, args.n == %[1]s, args.n in [%[1]s], args.n > %[1]s] == [%t, %t, %[3]t, %t]`, literal, order < 0, order == 0, order > 0)
		if got := evaluate(t, when, arguments); got != "true" {
			t.Fatalf("%s with %s = %s", when, arguments, got)
		}
	})
}

func TestCompile_RejectsInvalidConditions(t *testing.T) {
	for when, want := range map[string]string{
		`args.amount <=`:                            "invalid at column",
		`arg.amount < 1`:                            "the variables are args",
		`tool.nmae == 'x'`:                          "invalid at column",
		`scope.user == 'x'`:                         "the variables are args",
		`metadata.x > 1`:                            "no matching overload",
		`size(labels)`:                              "must be true or false",
		`args.s.matches('(')`:                       "invalid",
		`args.s.matches(args.pattern)`:              "must be a string literal",
		`args.s.matches('(abcdefghijklmn){1000}')`:  "too large",
		`duration('soon') > duration('1s')`:         "invalid",
		strings.Repeat("true && ", 600) + "true":    "size exceeds",
		strings.Repeat("[", 999) + "1" + "]" + "==": "invalid",
	} {
		if _, err := compile(when); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("compile(%.60s) = %v, want an error with %q", when, err, want)
		}
	}
}

func TestCondition_Labels(t *testing.T) {
	for when, want := range map[string]string{
		`'a' in labels && 'b' in labels`:     "[a b] true",
		`labels.exists(l, l == 'a')`:         "[] true",
		`args.x.all(x, size(labels) == 0)`:   "[] true",
		`args.x.all(labels, 'a' in .labels)`: "[a] true",
		`'labels' in args.labels`:            "[] false",
	} {
		if got := fmt.Sprint(mustCompile(t, when).Labels()); got != want {
			t.Errorf("the labels of %s are %s, want %s", when, got, want)
		}
	}
}

func list(n int) string { return "[" + strings.Repeat("1,", n-1) + "1]" }

func text(n int) string { return `"` + strings.Repeat("a", n) + `"` }

// Each condition does several times the work of the limit. Larger versions would exhaust the CPU or the memory.
func TestCondition_StopsAtCostLimit(t *testing.T) {
	small := fmt.Sprintf(`{"l":%s,"a":[%[2]s],"b":[%[2]s]}`, list(1000), list(3000))
	large := fmt.Sprintf(`{"l":%s,"s":%s,"m":{"k":1},"at":"2026-01-02T09:00:00Z"}`, list(2000), text(100_000))
	for name, c := range map[string]struct{ when, arguments string }{
		"nested loops":           {`args.l.all(x, args.l.all(y, x == y))`, small},
		"loops that fail":        {`args.l.all(x, args.l.all(y, args.missing)) || true`, small},
		"comparisons in a row":   {strings.Repeat("args.a==args.b&&", 250) + "true", small},
		"one wide comparison":    {fmt.Sprintf("[%s1]==[%[1]s1]", strings.Repeat("args,", 200)), small},
		"comparisons in a loop":  {`args.l.all(x, args.a == args.b)`, small},
		"optional values":        {`args.l.all(x, args.?a == args.?b)`, small},
		"searches in a loop":     {`args.l.all(x, !(2 in args.a[0]))`, small},
		"large mapped elements":  {`args.l.map(x, args.a).size() > 0`, small},
		"doubled lists":          {`[args.l]` + strings.Repeat(`.map(a, a + a)`, 12) + `.all(a, !(2 in a))`, small},
		"shared sublists":        {`[[args.l, args.l]].all(a, ` + strings.Repeat(`[[a, a]].all(a, `, 10) + `a == a` + strings.Repeat(")", 11), small},
		"doubled strings":        {`[args.s]` + strings.Repeat(`.map(a, a + a)`, 8) + `.size() == 1`, large},
		"string sizes in a loop": {`args.l.all(x, size(args.s) > 0)`, large},
		"long keys in a loop":    {`args.l.all(x, !args.m[?args.s].hasValue())`, large},
		"maps with long keys":    {`args.l.all(x, size({args.s: 1}) == 1)`, large},
		"a long pattern":         {`args.s.matches('a{500}b')`, large},
		"time zones":             {`args.l.all(x, timestamp(args.at).getHours('UTC') == 9)`, large},
	} {
		if got := evaluate(t, c.when, c.arguments); !strings.Contains(got, "cost limit") {
			t.Errorf("%s: got %.100s, want the cost limit", name, got)
		}
	}
}

func TestCondition_AcceptsLargeArguments(t *testing.T) {
	arguments := fmt.Sprintf(`{"l":%s,"s":%s}`, list(10_000), text(1_000_000))
	for _, when := range []string{
		`args.l.all(x, x > 0 && size(args.l) > 1)`, `args.l.map(x, x + 1).size() == 10000`, `!(2 in args.l)`,
		`size(args.s) > 0 && !args.s.contains('secret')`, `!args.s.matches('\\d{3}-\\d{2}-\\d{4}')`,
	} {
		if got := evaluate(t, when, arguments); got != "true" {
			t.Errorf("%s = %s", when, got)
		}
	}
}

func TestCondition_MapsAndFiltersInLinearTime(t *testing.T) {
	for _, when := range []string{
		`args.items.map(i, i.amount).sum() > 0`,
		`args.items.map(i, 1).sum() > 0`,
		`args.items.map(i, i.amount > 0, i.amount).sum() > 0`,
		`args.items.filter(i, i.amount > 0).all(i, i.amount == 1)`,
	} {
		compiled := mustCompile(t, when)
		allocations := func(items int) float64 {
			arguments := `{"items":[` + strings.Repeat(`{"amount":1},`, items-1) + `{"amount":1}]}`
			return testing.AllocsPerRun(1, func() {
				if holds, err := compiled.Holds(factsOf(arguments)); !holds || err != nil {
					t.Fatalf("%s = %t, %v", when, holds, err)
				}
			})
		}
		if few, many := allocations(500), allocations(2000); many > 6*few {
			t.Errorf("%s allocates %.0f times for 500 items, and %.0f times for 2,000", when, few, many)
		}
	}
}

func TestCondition_SharesCostLimitOfCall(t *testing.T) {
	facts, condition := factsOf(`{"s":`+text(1_000_000)+`}`), mustCompile(t, `args.s.contains('b')`)
	evaluated := 0
	for range 20 {
		if _, err := condition.Holds(facts); err == nil {
			evaluated++
		}
	}
	if evaluated != 9 { // each costs a little over 100,000
		t.Errorf("%d conditions were evaluated, want 9", evaluated)
	}
	if holds, err := mustCompile(t, `args.s.startsWith('a')`).Holds(facts); !holds || err != nil {
		t.Errorf("a condition with a constant cost = %t, %v", holds, err)
	}
}

func TestCondition_Excludes(t *testing.T) {
	cases := []map[string]string{{"tool.class": "write"}, {"tool.class": "destructive"}}
	for when, want := range map[string]bool{
		`false`: true, `args.n > 1 && tool.class.startsWith('read')`: true, `tool.class == 'destructive'`: false,
		`has(args.n)`: false, `args.?n.hasValue()`: false, `'a' in labels`: false, `has(metadata.a)`: false, `args.l.exists(x, x)`: false,
		`args.n > 100 && 50 > args.n`: true, `args.n > 1 && args.n < 2`: false, `args.n >= 1 && args.n <= 1.0`: false,
		`args.n > 1 && args.m < 1`: false, `args.n > 9007199254740992 && args.n < 9007199254740994`: false,
		`args.s == 'a' && args.s == 'b'`: true, `args.s != 'a' && args.s != 'b'`: false, `args.s == 'a' && args.s != 'a' || args.b`: false,
	} {
		if got := mustCompile(t, when).Excludes(cases); got != want {
			t.Errorf("Excludes of %s = %t", when, got)
		}
	}
}
