package console_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/spec"
)

func TestRun_OffersItsFiles(t *testing.T) {
	s := newFixture(t)
	version, err := spec.New(spec.Spec{Name: "writer", Model: spec.Model{Model: "gpt-5"}, Files: true})
	var run *psych.Run
	if err == nil {
		run, err = s.runtime.Start(t.Context(), ann.Scope, version, `write_file {"path":"/files/out/a #1.html","content":"<p>"}`)
	}
	if err != nil {
		t.Fatal(err)
	}
	page := s.signIn("ann", drive.Look{})
	var got string
	page.Do(`
		await page.evaluate((id) => { location.hash = "#/run/" + id; }, given);
		const started = page.waitForEvent("download");
		await page.getByRole("button", { name: "Download out/a #1.html" }).click();
		const file = await started;
		return file.suggestedFilename() + " " + (await (await file.createReadStream()).toArray()).join("");
	`, run.ID(), &got)
	if got != "a #1.html <p>" {
		t.Errorf("the download is %q", got)
	}
	checkAccessible(t, page)
	run, err = s.runtime.Start(t.Context(), ann.Scope, version, `write_file {"path":"/files/a.csv","content":"city;note\r\nOslo;\"<b>;\"\"x\"\"\"\r\nRome;\r\n"}`)
	if err != nil {
		t.Fatal(err)
	}
	page.Do(`
		await page.evaluate((id) => { location.hash = "#/run/" + id; }, given);
		await page.getByRole("button", { name: "Preview a.csv" }).click();
		await seeTexts(page.getByRole("dialog").locator("th, td"), ["city", "note", "Oslo", '<b>;"x"', "Rome", ""]);
	`, run.ID(), nil)
	checkAccessible(t, page)
	const onePixelGIF = `GIF89a\u0001\u0000\u0001\u0000\u0000\u0000\u0000,\u0000\u0000\u0000\u0000\u0001\u0000\u0001\u0000\u0000\u0002\u0002D\u0001\u0000;`
	run, err = s.runtime.Start(t.Context(), ann.Scope, version, `write_file {"path":"/files/dot.gif","content":"`+onePixelGIF+`"}`)
	if err != nil {
		t.Fatal(err)
	}
	page.Do(`
		await page.keyboard.press("Escape");
		await page.evaluate((id) => { location.hash = "#/run/" + id; }, given);
		await page.getByRole("button", { name: "Preview dot.gif" }).click();
		await page.waitForFunction(() => document.querySelector("dialog img")?.naturalWidth === 1);
	`, run.ID(), nil)
}
