package tenants_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestSkills_ArePublishedByContent(t *testing.T) {
	testenv.Bulky(t)
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	n := startNode(t)
	definition := func(asset []byte) string {
		return fmt.Sprintf(`{"name":"desk","model":"m","agents":[{"name":"helper","description":"Helps.","spec":{"model":"m","skills":[{"files":{
			"SKILL.md":"---\nname: refunds\ndescription: Refunds.\n---\nSteps","assets/form.bin":{"base64":%q}}}]}}]}`, base64.StdEncoding.EncodeToString(asset))
	}
	large := n.want(201, "admin", "PUT /v1/specs/desk", definition(make([]byte, 2<<20)))
	stored := large.Get("definition").Raw
	if len(stored) > 500 || large.Get("definition.agents.0.spec.skills.0.name").Str != "refunds" {
		t.Errorf("the definition is %.600s", stored)
	}
	n.want(200, "admin", "PUT /v1/specs/desk", definition([]byte("small")), anyETag...)
	n.want(200, "admin", "POST /v1/specs/desk/rollback", fmt.Sprintf(`{"version":%q}`, large.Get("version").Str), anyETag...)
	n.want(202, "owner", "POST /v1/runs", `{"spec":"desk","input":"hello"}`)

	copied := strings.Replace(stored, `"desk"`, `"copy"`, 1)
	n.want(201, "admin", "PUT /v1/specs/copy", copied)
	for body, want := range map[string]string{
		copied: "has not stored that skill",
		`{"name":"copy","model":"m","skills":["specs"]}`: "only in the operator's Spec files",
	} {
		if got := n.want(400, "outsider", "PUT /v1/specs/copy", body); !strings.Contains(got.text, want) {
			t.Errorf("got %s, want %q", got.text, want)
		}
	}
	n.want(413, "admin", "PUT /v1/specs/long", fmt.Sprintf(`{"name":"long","model":"m","instructions":%q}`, strings.Repeat("x", 1<<20)))
}

// newSkilledPlatform has a Spec in a file whose skill no Run has stored yet.
func newSkilledPlatform(t *testing.T) *platform {
	p := newPlatform(t, "sqlite:psych.db")
	p.write("skills/refunds/SKILL.md", "---\nname: refunds\ndescription: Refunds.\n---\nSteps")
	p.write("specs/desk.yaml", "{name: desk, model: m, instructions: Be brief., skills: [../skills]}")
	return p
}

func TestDrafts_OfVisibleSpecsRunUnedited(t *testing.T) {
	t.Parallel()
	n := newSkilledPlatform(t).start()
	try := func(status int, token, name, definition string) response {
		return n.want(status, token, "POST /v1/specs/"+name+"/drafts?wait=true", `{"input":"hello","definition":`+definition+`}`)
	}
	file := n.want(200, "root", "GET /v1/specs/desk", "")
	definition := file.Get("definition").Raw
	try(409, "admin", "desk", definition)
	try(400, "admin", "copy", strings.Replace(definition, `"desk"`, `"copy"`, 1))
	if run := try(200, "root", "desk", definition); run.Get("status").Str != "completed" || run.Get("version").Str != file.Get("version").Str {
		t.Errorf("the draft's Run is %s", run.text)
	}
	try(200, "root", "desk", strings.Replace(definition, "brief", "kind", 1))
	n.want(409, "root", "PUT /v1/specs/desk", definition)
	n.want(201, "root", "PUT /v1/specs/copy?tenant=globex", strings.Replace(definition, `"desk"`, `"copy"`, 1))

	// The tenant's admin could not have published this one, because it names a secret of the operator's.
	own := n.want(201, "root", "PUT /v1/specs/own?tenant=acme", n.spec("own", "shared")).Get("definition").Raw
	try(200, "admin", "own", own)
	try(403, "admin", "own", strings.Replace(own, n.server.URL(), n.server.URL()+"/other", 1))
}

func TestVersions_OfAFileStayReadableWithTheirSkills(t *testing.T) {
	t.Parallel()
	p := newSkilledPlatform(t)
	n := p.start()
	file := n.want(200, "operator", "GET /v1/specs/desk", "")
	version := "GET /v1/specs/desk/versions/" + file.Get("version").Str
	skill := version + "/skills/" + file.Get("definition.skills.0.digest").Str + "/files"
	read := func(n *adminNode) {
		t.Helper()
		if got := n.want(200, "operator", version, ""); got.Get("definition").Raw != file.Get("definition").Raw {
			t.Errorf("the Version is %s", got.text)
		}
		listed, main := n.want(200, "operator", skill, ""), n.want(200, "operator", skill+"/SKILL.md", "")
		if listed.Get("files.0.path").Str != "SKILL.md" || !strings.HasSuffix(main.text, "Steps") {
			t.Errorf("the skill has %s, with the text %q", listed.text, main.text)
		}
		n.want(404, "operator", skill+"/other.md", "")
		for _, route := range []string{version, skill, skill + "/SKILL.md"} {
			n.want(404, "admin", route, "")
			n.want(403, "owner", route, "")
		}
	}
	read(n)
	n.want(200, "owner", "POST /v1/runs?wait=true", `{"spec":"desk","input":"hello"}`)
	p.write("specs/desk.yaml", "{name: desk, model: m, instructions: Be kind.}")
	read(p.start())
}
