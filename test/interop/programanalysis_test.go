package interop_test

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

func TestLargePeer_ProgramAnalysesData(t *testing.T) {
	_, public := programVenv(t)
	box := bubblewrap.New(bubblewrap.Options{Venv: public})
	run := func(t *testing.T, program sandbox.Program) sandbox.Result {
		program.Code = "import numpy as np, pandas as pd\n" + program.Code
		result, err := box.Run(t.Context(), program, nil)
		if err != nil || result.Traceback != "" {
			t.Fatalf("got %+v, %v", result, err)
		}
		return result
	}
	t.Run("tables", func(t *testing.T) {
		const code = `
import io
table = pd.DataFrame({f"month {n}": [116197812.37, 1.23456789e-9, np.nan, np.inf] for n in range(1, 13)})
print(table, pd.Series([1 + 2j]), pd.Series([19.99], dtype="float32"), pd.Series([0.1 + 0.2, None], dtype="Float64"))
workbook = io.BytesIO()
table.to_excel(workbook)
[table.to_csv(), pd.read_excel(workbook).to_csv()]`
		whole := run(t, sandbox.Program{Code: code})
		before := run(t, sandbox.Program{Code: code, PackageDefaults: true})
		if strings.Count(whole.Stdout, "116197812.37") != 12 || !strings.Contains(whole.Stdout, "1.23457e-09") || !strings.Contains(before.Stdout, "1.161978e+08") {
			t.Errorf("it prints\n%s\nand with the defaults\n%s", whole.Stdout, before.Stdout)
		}
		if string(whole.Value) != string(before.Value) {
			t.Errorf("the saved files have changed from %s to %s", before.Value, whole.Value)
		}
	})
	t.Run("formats", func(t *testing.T) {
		const table = `table = pd.DataFrame({"sum": [116197812.37, 2.5], "share": [0.123456, 0.001]}, index=[116197812.37, 1])` + "\n"
		const printed = table + `
print(table.to_html(), pd.Categorical(table["sum"]))
print(table, table["sum"], table.to_string(), table.describe(), [table], table.index, table["sum"].array)`
		const chosen = table + `
str(table)
try:
    table.to_string(columns=["missing"])
except KeyError:
    pass
print(table.to_html(decimal=",", float_format="%.1f", index=False))
print(table.to_string(float_format="%.1f", index=False))
pd.set_option("display.precision", 2)
print(table.to_string(float_format="%.1f", index=False))
for option in [("display.chop_threshold", 0.01), ("display.float_format", "{:,.1f}".format)]:
    with pd.option_context(*option):
        print(table, table["share"], table.to_html())`
		for _, reference := range []sandbox.Program{{Code: printed, GlobalFloatFormat: true}, {Code: chosen, PackageDefaults: true}} {
			got := run(t, sandbox.Program{Code: reference.Code}).Stdout
			if want := run(t, reference).Stdout; got != want {
				t.Errorf("it prints\n%s\nwant\n%s", got, want)
			}
		}
		commas := run(t, sandbox.Program{Code: table + `print(table.to_html(decimal=","), table.to_string(decimal=","))`}).Stdout
		if strings.Count(commas, "116197812,37") != 4 || strings.Contains(commas, ".") {
			t.Errorf("with a decimal comma, it prints\n%s", commas)
		}
		replayed := run(t, sandbox.Program{Code: table + `print(table.to_html(decimal=","))`, GlobalFloatFormat: true})
		if !strings.Contains(replayed.Stdout, "<td>116197812.37</td>") {
			t.Errorf("a program of 0.13.0 now prints\n%s", replayed.Stdout)
		}
	})
	t.Run("precision", func(t *testing.T) {
		const code = `
pd.set_option("display.precision", 2)
sums = pd.Series([12345678.91, -2.5, 0, 0.001, 1e300, np.nan, np.inf])
print(sums.to_string(index=False), sums[:1].to_frame().to_string(decimal=",", index=False, header=False))
for other in [pd.Series([1 / 3 + 2j]), pd.Series([19.99], dtype="float32"), pd.Series([1 / 3, None], dtype="Float64"), pd.Series([7, 1 / 3], dtype=object)]:
    print(other.to_string(index=False))
pd.reset_option("display.precision")
print(pd.Series([1 / 3]).to_string(index=False))`
		const want = "12345678.91 -2.50 0.00 1.00e-03 1.00e+300 NaN inf 12345678,91 0.33+2.00j 19.99 0.33 <NA> 7 0.33 0.333333"
		if got := run(t, sandbox.Program{Code: code}).Stdout; strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("it prints\n%s\nwant\n%s", got, want)
		}
		replayed := run(t, sandbox.Program{Code: code, PackagePrecision: true}).Stdout
		if want := run(t, sandbox.Program{Code: code, PackageDefaults: true}).Stdout; replayed != want || !strings.Contains(replayed, "1.23e+07") {
			t.Errorf("a program of 0.14.0 now prints\n%s\nwant\n%s", replayed, want)
		}
	})
	t.Run("samples", func(t *testing.T) {
		sample := func(seed uint64) string {
			const code = `[list(pd.Series(range(1000)).sample(5)), np.random.default_rng().random()]`
			return string(run(t, sandbox.Program{Code: code, Start: time.Now(), Seed: seed}).Value)
		}
		if first := sample(1); first != sample(1) || first == sample(2) {
			t.Errorf("the sample %s does not follow from the seed", first)
		}
	})
	t.Run("memory", func(t *testing.T) {
		if result := run(t, sandbox.Program{Code: "mapped = np.empty(300 << 20, 'b')\nused = np.ones(250 << 20, 'b')"}); !result.OK() {
			t.Errorf("untouched memory counts: %+v", result)
		}
		if result := run(t, sandbox.Program{Code: "used = np.ones(600 << 20, 'b')\nawait asyncio.sleep(60)"}); result.Limit != sandbox.LimitMemory {
			t.Errorf("the memory in use is not limited: %+v", result)
		}
	})
}
