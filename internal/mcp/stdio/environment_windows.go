package stdio

import "os"

// addPlatformVariables adds the variables that Windows programs need to start.
func addPlatformVariables(variables map[string]string, home string) {
	for _, name := range []string{"SYSTEMROOT", "SYSTEMDRIVE", "COMSPEC", "PATHEXT", "PROGRAMFILES"} {
		variables[name] = os.Getenv(name)
	}
	for _, name := range []string{"USERPROFILE", "APPDATA", "LOCALAPPDATA", "TEMP", "TMP"} {
		variables[name] = home
	}
}
