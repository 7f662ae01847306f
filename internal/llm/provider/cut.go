package provider

// The values of model.Response.Cut that the runtime acts on.
const (
	// CutLength is a stop at the output limit. Many servers report a full context window in the same way.
	CutLength = "the response was cut off because it reached the model's length limit"
	// CutWindow is a stop because the context window is full.
	CutWindow = "the response was cut off because the model's context window is full"
)

// SimplerPrefix starts the warning about a request that gave up something to be answered, such as thinking.
const SimplerPrefix = "a simpler request was sent "
