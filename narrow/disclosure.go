package narrow

// Defer reports whether a server's tools are disclosed on demand instead of in every request. A non-nil
// preload decides. Otherwise a server is deferred if its tools have more characters than budget. The unit is
// characters because each provider has a different tokenizer.
func Defer(preload *bool, chars, budget int) bool {
	if preload != nil {
		return !*preload
	}
	return chars > budget
}
