package provider

import (
	"errors"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

var rejections = []struct {
	status  int
	body    string
	class   Class
	message string
}{
	{400, `[{"error":{"code":400,"message":"bad field","status":"INVALID_ARGUMENT"}}]`, Invalid, "bad field"},
	{404, "model not loaded\n", Invalid, "model not loaded"},
	{422, `{"message":{"detail":[{"loc":["body","seed"],"msg":"Extra inputs"}]}}`, Invalid, "body.seed: Extra inputs"},
	{400, `{"error":{"message":"Provider error","metadata":{"raw":"{\"error\":{\"message\":\"inner\"}}"}}}`, Invalid, "Provider error: inner"},
	{400, `{"errors":[{"message":"a"},{"message":"b"}]}`, Invalid, "a: b"},
	{500, `{"error":{"message":"image input is not supported"}}`, Invalid, "image"},
	{0, `{"type":"error","code":"invalid_prompt","message":"no"}`, Invalid, "no"},
	{429, `{"error":{"message":"You exceeded your current quota","code":"insufficient_quota"}}`, Denied, "quota"},
	{429, `[{"error":{"message":"You exceeded your current quota, please check your plan and billing details","status":"RESOURCE_EXHAUSTED"}}]`, Transient, "quota"},
	{400, `{"error":{"message":"Your credit balance is too low"}}`, Denied, "credit"},
	{0, `{"error":{"type":"authentication_error"}}`, Denied, "authentication_error"},
	{0, `{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}`, Transient, "Overloaded"},
	{429, `{"message":"Too many tokens, please wait before trying again."}`, Transient, "wait"},
	{504, `{"error":"context deadline exceeded"}`, Transient, "deadline"},
	{499, `[{"error":{"code":499,"message":"The operation was cancelled.","status":"CANCELLED"}}]`, Transient, "cancelled"},
	{424, `{"message":"The system encountered an unexpected error during processing. Try your request again."}`, Malformed, "again"},
	{424, `{"error":{"type":"authentication_error"}}`, Denied, "authentication_error"},
	{400, `{"error":{"code":"tool_use_failed"}}`, Malformed, ""},
	{403, `{"error":{"type":"invalid_request_error","code":"misalignment_policy_violation","message":"Review."}}`, Stopped, "Review."},
	{0, `{"code":"misalignment_policy_violation","message":"flagged as potentially violating"}`, Stopped, "flagged"},
	{502, `{"error":{"code":502,"metadata":{"raw":"{\"error\":{\"code\":\"misalignment_policy_violation\"}}"}}}`, Stopped, ""},
	{400, `{"error":{"message":"No tool is named misalignment_policy_violation"}}`, Invalid, "No tool"},
	{503, `{"error":{"code":"misalignment_policy_violation_check_failed"}}`, Transient, ""},
	{429, `{"error":{"type":"rate_limit_error","message":"Wait a month.","details":{"error_code":"enforced_spend_limit_reached"}}}`, Denied, "month"},
	{429, `{"error":{"type":"rate_limit_error","message":"Wait.","details":{"error_code":"spend_limit_per_minute"}}}`, Transient, "Wait."},
	{429, `{"error":{"type":"rate_limit_error","message":"Used up.","details":{"error_code":"contract_spend_limit_reached"}}}`, Denied, "Used up."},
	{403, `{"error":{"message":"Review.","code":"403","provider_specific_fields":{"code":"misalignment_policy_violation"}}}`, Stopped, "Review."},
	{0, `{"error":{"message":"Review.","code":"500","provider_specific_fields":{"code":"misalignment_policy_violation"}}}`, Stopped, "Review."},
	{0, `{"error":{"message":"Oops.","provider_specific_fields":{"code":"invalid_state"}}}`, Transient, "Oops."},
	{0, `{"code":"data_residency_mismatch","message":"Wrong region."}`, Denied, "region"},
	{400, `{"error":{"code":"data_residency_mismatch","message":"Wrong region."}}`, Denied, "region"},
	{0, `{"code":"server_error","message":"The data_residency service is down."}`, Transient, "down"},
	{0, `{"code":"failed_to_download_image","message":"No image."}`, Invalid, "image"},
	{413, `<html>`, Overflow, ""},
	{0, `{"error":{"code":"context_length_exceeded"}}`, Overflow, ""},
}

func TestParseRejection_Classifies(t *testing.T) {
	for _, test := range rejections {
		if got := ParseRejection(test.status, []byte(test.body)); got.Class != test.class || !strings.Contains(got.Message, test.message) {
			t.Errorf("%d %s: got %+v", test.status, test.body, *got)
		}
	}
}

func TestParseRejection_ReadsOverflowSizes(t *testing.T) {
	for _, test := range []struct {
		limit, tokens int64
		body          string
	}{
		{8192, 9000, "This model's maximum context length is 8192 tokens. However, your messages resulted in 9000 tokens."},
		{7192, 9000, "This model's maximum context length is 8192 tokens. However, you requested 10000 tokens (9000 in the messages, 1000 in the completion)."},
		{7192, 9000, "This endpoint's maximum context length is 8192 tokens. However, you requested about 10000 tokens (8000 of text input, 1000 of tool input, 1000 in the output)."},
		{7192, 8000, "'max_tokens' is too large: 1000. This model's maximum context length is 8192 tokens and your request has 8000 input tokens (1000 > 8192 - 8000)."},
		{8192, 9000, "Input tokens exceed the configured limit of 8,192 tokens. Your messages resulted in 9,000 tokens."},
		{8192, 9000, "prompt is too long: 9000 tokens > 8192 maximum"},
		{7192, 8000, "input length and `max_tokens` exceed context limit: 8000 + 1000 > 8192, decrease input length"},
		{8192, 9000, "The input token count (9000) exceeds the maximum number of tokens allowed (8192)."},
		{8192, 9000, "This model's maximum prompt length is 8192 but the request contains 9000 tokens."},
		{8192, 9000, "Prompt contains 9000 tokens and 0 draft tokens, too large for model with 8192 maximum context length"},
		{8192, 9000, "The input (9000 tokens) is longer than the model's context length (8192 tokens)."},
		{6000, 9000, "Request too large for model `m` on tokens per minute (TPM): Limit 6000, Requested 9000"},
		{8192, 9000, `{"error":{"type":"exceed_context_size_error","n_prompt_tokens":9000,"n_ctx":8192}}`},
		{8192, 0, "Range of input length should be [1, 8192]"},
		{0, 0, "Input is too long for requested model."},
		{0, 0, "Your input exceeds the context window of this model."},
		{0, 0, "Request payload size exceeds the limit: 20971520 bytes."},
	} {
		got, ok := errors.AsType[*model.ContextOverflow](ParseRejection(400, []byte(test.body)))
		if !ok || got.Limit != test.limit || got.Tokens != test.tokens {
			t.Errorf("%s: got %#v", test.body, got)
		}
	}
}

func TestIsRateLimit(t *testing.T) {
	for _, test := range []struct {
		status int
		body   string
		want   bool
	}{
		{429, ``, true},
		{0, `{"error":{"code":"429"}}`, true},
		{0, `{"type":"error","error":{"type":"rate_limit_error"}}`, true},
		{0, `{"__type":"ThrottlingException"}`, true},
		{429, `{"error":{"code":"insufficient_quota"}}`, false},
		{0, `{"type":"error","error":{"type":"overloaded_error"}}`, false},
		{0, `{"error":{"message":"the rate limit service is down"}}`, false},
		{503, `{"error":{"code":"rate_limiter_unavailable"}}`, false},
	} {
		if got := IsRateLimit(ParseRejection(test.status, []byte(test.body))); got != test.want {
			t.Errorf("%d %s: got %t", test.status, test.body, got)
		}
	}
}

func FuzzParseRejection(f *testing.F) {
	for _, test := range rejections {
		f.Add(test.status, []byte(test.body))
	}
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		r := ParseRejection(status, body)
		if r.RetryAfter < 0 || r.overflow.Limit < 0 || r.overflow.Tokens < 0 || status == 401 && r.Retryable() {
			t.Errorf("got %+v", *r)
		}
	})
}
