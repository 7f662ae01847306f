package console_test

import (
	"flag"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

var otherBrowsers = flag.Bool("other-browsers", false, "run the console in Firefox and WebKit, which need a display")

// These are WebDriver's codes for keys.
const (
	enterKey      = "\ue007"
	shiftEnterKey = "\ue008\ue007\ue000"
)

const messageBox = ".composer textarea"

func TestOtherBrowsers(t *testing.T) {
	if !*otherBrowsers {
		t.Skip("needs Firefox and WebKit; run make test-browsers")
	}
	for name, start := range map[string]func(*testing.T) webDriver{"Firefox": startFirefox, "WebKit": startWebKit} {
		t.Run(name, func(t *testing.T) {
			store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
			testfail.On(t, err)
			s := newFixtureWith(t, nil, store)
			d := start(t)
			d.send(navigate, object{"url": s.url + "#/chat?agent=support"})
			d.write("[name=token]", "cho"+enterKey)
			d.find(".welcome", "")
			typeFourLines(d)
			approveEscapedCall(d, s)
			attachFile(d)
			readDuringResponse(d, s)
		})
	}
}

func typeFourLines(d webDriver) {
	for _, line := range []string{"one", "two", "three"} {
		d.write(messageBox, line+shiftEnterKey)
	}
	d.write(messageBox, "four")
	d.await(`find("textarea").value === "one\ntwo\nthree\nfour"`)
	if hidden, _ := d.evaluate(`find("textarea").scrollHeight - find("textarea").clientHeight`).(float64); hidden > 1 {
		d.t.Errorf("the box hides %v pixels of its text", hidden)
	}
	d.write(messageBox, enterKey)
	d.find(".markdown", "I read: one")
	d.find("button", "Regenerate")
	d.await(`find("textarea").clientHeight < 40`)
}

func approveEscapedCall(d webDriver, s *fixture) {
	const arguments = `{"payee":"\u5c71\u7530\u202e"}`
	d.write(messageBox, "shop__drop "+arguments+enterKey)
	d.find(".decision .block", `"payee": "山田\u202e"`)
	d.click(".decision button[aria-disabled=false]", "Approve")
	d.find(".markdown", "I read: dropped")
	d.find("button", "Regenerate")
	s.checkCalled("drop", arguments)
}

func attachFile(d webDriver) {
	path := filepath.Join(d.t.TempDir(), "請求書.txt")
	testfail.On(d.t, os.WriteFile(path, []byte("Invoice 7"), 0o600))
	d.write(".composer [type=file]", path)
	d.find(".chip", "請求書.txt")
	d.click(".composer .primary", "")
	d.find(".prompt", "請求書.txt")
	d.find(".markdown", "I read: See the attachments.")
}

// readDuringResponse scrolls up in a chat, and checks that the text stays in place while the response grows.
func readDuringResponse(d webDriver, s *fixture) {
	id := s.start("cho", "support", "pause "+strings.Repeat("line\n", 80)+"end")
	d.send(navigate, object{"url": s.url + "#/chat/" + id})
	d.find(".prompt", "pause")
	d.find(".markdown", "I read:")
	d.evaluate(`find(".transcript").scrollBy(0, -400)`)
	const position = `find(".prompt").getBoundingClientRect().top`
	before, _ := d.evaluate(position).(float64)
	close(s.resumeModel)
	d.find(".markdown", "end")
	d.find("button", "Regenerate")
	if after, _ := d.evaluate(position).(float64); math.Abs(after-before) > 2 {
		d.t.Errorf("the text has moved by %v pixels", after-before)
	}
}
