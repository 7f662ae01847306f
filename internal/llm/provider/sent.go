package provider

import "github.com/psych-systems/psych-go/model"

// SettingsOf returns the settings of a request that is sent as it is.
func SettingsOf(request model.Request) model.Sent {
	return model.Sent{
		Temperature:     request.Temperature,
		TopP:            request.TopP,
		MaxOutputTokens: request.MaxOutputTokens,
		ReasoningEffort: request.ReasoningEffort,
	}
}

// AsSent returns a request as its endpoint received it, given the settings that the response reports. sent may be nil. The
// request's messages are not modified.
func AsSent(request model.Request, sent *model.Sent) model.Request {
	if sent == nil {
		return request
	}
	request.Temperature = sent.Temperature
	request.TopP = sent.TopP
	request.MaxOutputTokens = sent.MaxOutputTokens
	request.ReasoningEffort = sent.ReasoningEffort
	if sent.NoOutputSchema {
		request.OutputSchema = nil
	}
	if sent.NoSystemRole {
		request.Messages = append([]model.Message{{Role: model.RoleUser, Text: request.System}}, request.Messages...)
		request.System = ""
	}
	return request
}
