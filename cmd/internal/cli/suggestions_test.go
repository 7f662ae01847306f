package cli

import "testing"

func TestNextCommands_SuitTheShell(t *testing.T) {
	const run = "runtime run --input \"What can you do?\"\n"
	const serve = "runtime serve --watch\n"
	for _, test := range []struct{ system, key, want string }{
		{"darwin", "KEY", "  KEY=... " + run + "  KEY=... " + serve},
		{"windows", "KEY", "  $env:KEY = \"...\"\n  " + run + "  " + serve},
		{"windows", "", "  " + run + "  " + serve},
	} {
		if got := nextCommands(test.system, test.key); got != test.want {
			t.Errorf("on %s, got:\n%swant:\n%s", test.system, got, test.want)
		}
	}
}

func TestConfigSuffix_QuotesAPathWithASpace(t *testing.T) {
	for path, want := range map[string]string{
		"runtime.yaml":              ` --config runtime.yaml`,
		`C:\My Agents\runtime.yaml`: ` --config "C:\My Agents\runtime.yaml"`,
	} {
		if got := configSuffix(path); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
