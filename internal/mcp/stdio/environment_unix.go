//go:build unix

package stdio

// addPlatformVariables adds nothing: Unix programs need no further variables.
func addPlatformVariables(map[string]string, string) {}
