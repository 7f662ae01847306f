package provider

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/model"
)

var overflowWording = lazyregexp.New(strings.Join([]string{
	`(prompt|input|conversation) (is |was )?too (long|large)`,
	`(exceed|longer than|greater than|larger than|too large for|overflow).{0,60}(context[_ ](window|length|size|limit)|model length|max_model_len)`,
	`context[_ ]?(window|length|size|limit).{0,20}(exceed|overflow|only \d)`,
	`maximum (context|prompt|allowed input) length`,
	`(input|prompt) (token|length).{0,40}exceed`,
	`prompt exceeds max`,
	`reduce the length of the (messages|prompt)`,
	`model token limit|range of input length|configured context size|request_too_large|payload size exceeds`,
	`too many (input )?tokens:|too many total text bytes|max_new_tokens. must be <=`,
	`(content|output|text)': string too long`,
}, "|"))

// isOverflow reports whether an error, given in lower case, means that the request is too large.
func isOverflow(status int, text string) bool {
	// "Request too large for" a per-minute token limit has status 429, but a retry never succeeds.
	if status == http.StatusRequestEntityTooLarge || strings.Contains(text, "request too large for") {
		return true
	}
	return status != http.StatusTooManyRequests && !throttled.MatchString(text) && overflowWording.MatchString(text)
}

// These patterns find the numbers in an overflow error. N stands for the number, and the first pattern of a list that
// matches wins, so the more specific ones come first.
var (
	windowSize = numberPatterns(`\d(?: tokens)? > N`, `N maximum context`, `must be <= N`, `should be \[1, N`,
		`(?:context|prompt|input|model) (?:length|size|window) (?:is |of |\()(?:only )?N`, `allowed \(?N`, `limit(?: of| is|:)? N`)
	inputSize = numberPatterns(`N in (?:the messages|your prompt)`, `N input tokens`, `N \+ \d+ >`, `N tokens >`,
		`(?:resulted in|contains|has|count of|given:|current length is|input length) N`, `(?:count|request|input|prompt) \((?:length )?N`)
	totalSize  = numberPatterns(`requested:? (?:about |a total of )?N`)
	outputSize = numberPatterns(`N (?:tokens )?(?:in|for) the (?:completion|output)`, `N output tokens`, `\+ N >`, `N .max_new_tokens`, `tokens' is too large: N`)
	// affordableSize matches OpenRouter's "You requested up to 32000 tokens, but can only afford 1234".
	affordableSize = numberPatterns(`afford (?:only |up to )?N`)
	// vLLM ends its message with a sum such as "(900 > 4096 - 3500)". The patterns above would read that like Anthropic's
	// "5000 > 4096" and take the wrong numbers, so it is removed first.
	subtraction = lazyregexp.New(`\(\d+ > \d+ - \d+\)`)
)

func numberPatterns(patterns ...string) (compiled []*lazyregexp.Regexp) {
	for _, pattern := range patterns {
		compiled = append(compiled, lazyregexp.New(strings.Replace(pattern, "N", `(\d+(?:,\d{3})*)`, 1)))
	}
	return compiled
}

func findNumber(patterns []*lazyregexp.Regexp, text string) int64 {
	for _, pattern := range patterns {
		if match := pattern.FindStringSubmatch(text); match != nil {
			if number, err := strconv.ParseInt(strings.ReplaceAll(match[1], ",", ""), 10, 32); err == nil {
				return number
			}
		}
	}
	return 0
}

// overflowSizes reads from an error's text how many input tokens the model allows and how many the request had. A number
// that the text lacks is 0. Tokens reserved for output are subtracted, so a window of 8,192 with 1,000 "in the completion"
// gives a limit of 7,192.
func overflowSizes(text string) model.ContextOverflow {
	if strings.Contains(text, "bytes") {
		return model.ContextOverflow{}
	}
	text = subtraction.ReplaceAllString(text, "")
	output := findNumber(outputSize, text)
	tokens := findNumber(inputSize, text)
	if tokens == 0 {
		tokens = max(findNumber(totalSize, text)-output, 0)
	}
	return model.ContextOverflow{Limit: max(findNumber(windowSize, text)-output, 0), Tokens: tokens}
}
