package bench_test

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/bill"
)

var _ = registerGroup("bill", measureBill)

// measureBill counts bytes, so its figures do not depend on the machine. A workload with a known cause of cache misses has
// its own target, and so its own row.
func measureBill(tb testing.TB, _ effort) (rows []row) {
	for _, model := range []string{bill.GPT, bill.Claude} {
		workloads := bill.Workloads(model)
		if !*measuring {
			workloads = workloads[:1] // test/e2e/models checks them all
		}
		var usual, exceptions []row
		for _, workload := range workloads {
			meter := workload.Measure(tb)
			result := atMost(workload.Name, meter.Ratio(), workload.Want.Ratio, times)
			if workload.Want.Cause == "" && workload.Want.Summaries == 0 {
				usual = append(usual, result.with("%d requests", meter.Requests))
				continue
			}
			result.measure = "The same on " + model + " with " + workload.Name
			switch {
			case workload.Want.Summaries > 0:
				result = result.with("%d requests, and %d more for summaries", meter.Requests, meter.Summaries)
			case workload.Want.Breaks > 0:
				result = result.with("The prefix changes in %d of %d requests, because %s", meter.Breaks, meter.Requests, workload.Want.Cause)
			default:
				result = result.with("%d requests; %s", meter.Requests, workload.Want.Cause)
			}
			exceptions = append(exceptions, result)
		}
		rows = slices.Concat(rows, worstOf("Cost of input on "+model+", against perfect caching", usual...), exceptions)
	}
	return rows
}
