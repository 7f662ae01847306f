package client

import (
	"slices"

	"github.com/psych-systems/psych-go/model"
)

// maxTools is the most tools that OpenAI's API accepts in one request.
const maxTools = 128

// declareLaterTool appends the [provider.LaterTool] to the request's tools, if the API does that for this model.
// A request without tools stays as it is, because a tool would change how its response is formatted.
func (s *session) declareLaterTool() {
	tools := s.request.Tools
	isCacheOff := s.cacheMarkers != nil && !*s.cacheMarkers
	if isCacheOff || len(tools) == 0 || len(tools) >= maxTools {
		return
	}
	if s.primary.DeclaresLaterTool == nil || !s.primary.DeclaresLaterTool(s.request.Model) {
		return
	}
	if later, ok := s.extras.LaterTool.For(tools); ok {
		s.request.Tools = append(slices.Clip(tools), later)
		s.laterTool = later.Name
	}
}

// omitLoneLaterTool removes the later tool if the endpoint has rejected all the others. The request is then one without
// tools, so the provider can enforce its output schema.
func (s *session) omitLoneLaterTool(e *encoded) {
	tools := e.request.Tools
	if len(e.omitted) > 0 && len(tools) == 1 && tools[0].Name == s.laterTool {
		e.request.Tools = nil
		e.request.EncodedTools = nil
	}
}

// ignoreLossOfLaterTool prevents a warning if the later tool had to be simplified or omitted. The caller has not offered
// that tool, so it has lost nothing.
func (s *session) ignoreLossOfLaterTool(e *encoded) {
	if s.laterTool == "" {
		return
	}
	e.omitted = slices.DeleteFunc(e.omitted, func(tool model.OmittedTool) bool { return tool.Name == s.laterTool })
	losses := slices.Clone(e.schemaLosses) // other requests share the list
	e.schemaLosses = slices.DeleteFunc(losses, func(loss schemaLoss) bool { return loss.tool == s.laterTool })
}
