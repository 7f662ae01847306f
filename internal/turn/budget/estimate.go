package budget

import (
	"cmp"

	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// bytesPerToken converts bytes of text to an estimated number of tokens, for an endpoint that does not report its
	// usage.
	bytesPerToken = 4
	// framingTokens is added to the reserved input tokens of each request, for the text that a provider inserts, such
	// as its instructions on how to call tools.
	framingTokens = 1000
	// defaultOutputTokens is the number of output tokens that a request reserves if it has no max_output_tokens.
	defaultOutputTokens = 32_000
	// maxCount limits a token count that an endpoint reports, so that an absurd one cannot overflow a sum.
	maxCount = 1 << 31
)

func estimateTokens(bytes int) int64 { return int64(bytes+bytesPerToken-1) / bytesPerToken }

func requestBytes(request model.Request) int {
	return history.FixedSize(request) + history.Size(request.Messages...)
}

func responseBytes(response model.Response) int {
	return history.Size(model.Message{Text: response.Text, ToolCalls: response.ToolCalls, Parts: response.Parts})
}

// worstCase returns a high estimate of a request's tokens and cost, which the request reserves in the tenant's budget.
// It assumes one token for each byte of input, the highest of the input prices, and the longest output that the request
// allows.
func worstCase(request model.Request, price model.Price) journal.Spend {
	usage := model.Usage{
		Input:  new(int64(requestBytes(request) + framingTokens)),
		Output: new(int64(cmp.Or(request.MaxOutputTokens, defaultOutputTokens))),
	}
	price.Input = max(price.Input, valueOr(price.CacheRead, 0), valueOr(price.CacheWrite, 0), valueOr(price.CacheWrite1h, 0))
	return journal.Spend{Tokens: usage.Tokens(), Cost: costOf(price, usage)}
}

// clamp returns usage with each count between 0 and maxCount.
func clamp(usage model.Usage) model.Usage {
	for _, count := range []**int64{&usage.Input, &usage.Output, &usage.CacheRead, &usage.CacheWrite, &usage.CacheWrite1h, &usage.Reasoning} {
		if *count != nil {
			*count = new(min(max(**count, 0), maxCount))
		}
	}
	return usage
}

// chargeFor returns the usage and the cost of a request. Some endpoints report no usage or only zeros, and a stopped
// response may lack some counts. Such a request must still count against a limit, so chargeFor estimates the missing counts from the
// bytes of the request and from outputBytes, and marks the result as estimated.
func chargeFor(request model.Request, price model.Price, usage model.Usage, outputBytes int) journal.ModelCallDiscarded {
	usage = clamp(usage)
	output := valueOr(usage.Output, 0)
	estimated := false
	if usage.Tokens() == output {
		usage.Input = new(estimateTokens(requestBytes(request)))
		estimated = true
	}
	if guess := estimateTokens(outputBytes) + valueOr(usage.Reasoning, 0); output == 0 && guess > 0 {
		usage.Output = &guess
		estimated = true
	}
	return journal.ModelCallDiscarded{
		Endpoint:       request.Endpoint,
		Model:          request.Model,
		Usage:          usage,
		Cost:           costOf(price, usage),
		UsageEstimated: estimated,
	}
}
