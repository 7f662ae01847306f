package narrow

// Defer reports whether a server's tools are shown to the model on demand instead of in every request. If
// preload is not nil, the result is !*preload. Otherwise the tools are deferred if their size, chars, exceeds
// budget. The unit is characters because each provider has a different tokenizer.
func Defer(preload *bool, chars, budget int) bool {
	if preload != nil {
		return !*preload
	}
	return chars > budget
}
