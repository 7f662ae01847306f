package console_test

import (
	"flag"
	"regexp"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

var screenshots = flag.String("screenshots", "", "save every page in every layout to this absolute `directory`")

var images = flag.String("images", "", "save the manual's screenshots to this absolute `directory`")

// startDemo serves "runtime demo --console" until the test ends.
func startDemo(t *testing.T) (url, token string) {
	t.Helper()
	announcement := regexp.MustCompile(`Console: (\S+)\nToken: +(\S+)\n`)
	harness.StartCommand(t, func(output string) bool {
		match := announcement.FindStringSubmatch(output)
		if match != nil {
			url = match[1]
			token = match[2]
		}
		return match != nil
	}, "demo", "--console")
	return url, token
}

func TestDemo_AdministrationWorksAndEveryPageIsAccessible(t *testing.T) {
	browser := useBrowser(t)
	url, token := startDemo(t)
	page := browser.Open(t, drive.Look{})
	signIn(t, page, url, token)
	for _, step := range []string{"manageTenant", "manageSpec", "manageToken", "addScheduleAndMemory", "noticeTallInput", "openFailures", "pickTenant"} {
		scenario(t, page, "demo.js", step, nil, nil)
	}
	var names []string
	scenario(t, page, "demo.js", "pageNames", nil, &names)
	for _, name := range names {
		var problems []string
		scenario(t, page, "demo.js", "inspect", object{"name": name, "screenshots": *screenshots}, &problems)
		for _, problem := range problems {
			t.Errorf("%s, %s", name, problem)
		}
	}
}

func TestDemo_SavesTheManualsScreenshots(t *testing.T) {
	if *images == "" {
		t.Skip(`run "make screenshots"`)
	}
	browser := useBrowser(t)
	url, token := startDemo(t)
	page := browser.Open(t, drive.Look{})
	signIn(t, page, url, token)
	scenario(t, page, "manual.js", "saveImages", object{"directory": *images, "token": token}, nil)
}
