package budget

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// flight is a model request that is being sent, with its price. [Step.mu] guards it once it is stored in [Step.flight].
//
// A built-in client reports each of its attempts in bill. A program's own client only delivers text and reasoning, so the
// usage of its failed attempts is estimated from those.
type flight struct {
	request model.Request
	price   model.Price
	// needsCounts means that a price, a limit or a budget applies to the request.
	needsCounts bool
	bill        provider.Bill
	// delivered counts the bytes that the current attempt has delivered, and discarded those of each earlier attempt.
	delivered int
	discarded []int
}

// discardDelivered notes that the current attempt has failed. An attempt that has delivered nothing is assumed to be free.
func (f *flight) discardDelivered() {
	if f.delivered > 0 {
		f.discarded = append(f.discarded, f.delivered)
	}
	f.delivered = 0
}

// chargesAfter returns the charges of a request for which the client has returned response and err.
func (f *flight) chargesAfter(response model.Response, err error) []charge {
	if err != nil {
		f.discardDelivered()
	}
	attempts := f.bill.Attempts()
	charges := f.chargesOfDiscarded(attempts)
	for _, attempt := range attempts {
		if attempt.State == provider.Broken {
			charges = append(charges, f.chargeOf(attempt))
		}
	}
	if response.ExtraUsage.Tokens() > 0 {
		charges = append(charges, charge{entry: f.entryOfComplete(response.ExtraUsage, 0)})
	}
	if err == nil {
		entry := f.entryOfComplete(response.Usage, responseBytes(response))
		charges = append(charges, charge{entry: entry, complete: true})
	}
	return charges
}

// entryOfComplete returns the usage and the cost of a complete response.
//
// Some endpoints never report usage. An estimate can be wrong by a factor of two, and a Run's totals would show it as if it were
// exact. So such counts stay unknown, unless a price or a limit needs them.
func (f *flight) entryOfComplete(usage model.Usage, outputBytes int) journal.ModelCallDiscarded {
	if f.needsCounts {
		return chargeFor(f.request, f.price, usage, outputBytes)
	}
	return journal.ModelCallDiscarded{Endpoint: f.request.Endpoint, Model: f.request.Model, Usage: clamp(usage)}
}

// chargesSoFar returns the charges of a request that is abandoned before the client has returned. The provider has probably
// read the input of an attempt in flight, so that counts even if no output has arrived.
func (f *flight) chargesSoFar() []charge {
	attempts := f.bill.Attempts()
	if len(attempts) == 0 || f.delivered > 0 {
		f.discarded = append(f.discarded, f.delivered)
	}
	charges := f.chargesOfDiscarded(attempts)
	for _, attempt := range attempts {
		if attempt.State != provider.Free {
			charges = append(charges, f.chargeOf(attempt))
		}
	}
	return charges
}

// chargesOfDiscarded returns an estimate for each attempt in f.discarded. It returns none if a built-in client has produced
// the output, because the bill then has the same attempts.
func (f *flight) chargesOfDiscarded(attempts []provider.Attempt) (charges []charge) {
	isBilled := func(attempt provider.Attempt) bool { return attempt.State != provider.Free }
	if slices.ContainsFunc(attempts, isBilled) {
		return nil
	}
	for _, outputBytes := range f.discarded {
		charges = append(charges, charge{entry: chargeFor(f.request, f.price, model.Usage{}, outputBytes)})
	}
	return charges
}

// chargeOf returns the charge for an attempt whose response the Run does not get.
func (f *flight) chargeOf(attempt provider.Attempt) charge {
	usage := attempt.Usage
	// Anthropic reports one or two output tokens at the start of a response, and the real number only at its end.
	if !attempt.OutputIsCounted && valueOr(usage.Output, 0) < estimateTokens(attempt.OutputBytes) {
		usage.Output = nil
		usage.Reasoning = nil
	}
	entry := chargeFor(attempt.Request, f.price, usage, attempt.OutputBytes)
	// A program's own port may have renamed the model, but the price is that of the Run's request.
	entry.Endpoint = f.request.Endpoint
	entry.Model = f.request.Model
	return charge{entry: entry}
}
