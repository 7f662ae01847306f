package findings

import "testing"

// recorder notes whether a test has failed or logged.
type recorder struct {
	testing.TB
	hasFailed, hasLogged bool
}

func (r *recorder) Errorf(string, ...any) { r.hasFailed = true }
func (r *recorder) Logf(string, ...any)   { r.hasLogged = true }

func TestReport_ToleratesOnlyRareMinorFindings(t *testing.T) {
	t.Cleanup(func() { *strict = false })
	for _, row := range []struct {
		found           Finding
		isStrict, fails bool
	}{
		{found: Finding{Cases: 1}, fails: true},
		{found: Finding{Cases: 1, IsMinor: true}},
		{found: Finding{Cases: 2, IsMinor: true}},
		{found: Finding{Cases: 3, IsMinor: true}, fails: true},
		{found: Finding{Cases: 1, IsMinor: true}, isStrict: true, fails: true},
	} {
		*strict = row.isStrict
		test := &recorder{TB: t}
		Report(test, row.found)
		if test.hasFailed != row.fails || test.hasLogged == row.fails {
			t.Errorf("%+v: failed is %t, and logged is %t", row, test.hasFailed, test.hasLogged)
		}
	}
}
