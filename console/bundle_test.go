package console

import (
	"strings"
	"testing"
)

func TestBundle_RejectsWhatItWouldBreak(t *testing.T) {
	t.Parallel()
	for want, source := range map[string]string{
		"form a cycle":      `import { a } from "../main.js";`,
		"does not exist":    `import { a } from "./gone.js";`,
		"cannot be bundled": `export let changing = 1;`, // an importer would not see later assignments
	} {
		sources := map[string][]byte{"main.js": []byte(`import { b } from "./ui/b.js";`), "ui/b.js": []byte(source)}
		if _, err := bundle(sources, "main.js"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives the error %v, want %q", source, err, want)
		}
	}
}

func TestBundle_HasEachModuleOnceAndNoEditor(t *testing.T) {
	t.Parallel()
	script, err := bundle(embeddedFiles(), entryModule)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{
		`$modules["lib/preact.js"] = `: 1, `$modules["lib/codemirror.js"]`: 0, `=> import("./editor/codemirror.js")`: 1,
	} {
		if got := strings.Count(string(script), text); got != want {
			t.Errorf("the script has %s %d times, want %d", text, got, want)
		}
	}
}
