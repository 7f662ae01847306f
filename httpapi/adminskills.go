package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"

	"github.com/psych-systems/psych-go/spec"
)

// maxSpecBody limits a JSON Spec together with the files of its skills. The rest of the Spec is limited to maxBody.
const maxSpecBody = 32 << 20

// readSpecBody reads a Spec from the request's body. A JSON Spec may include the files of its skills, and so exceed
// what the Spec parser accepts. In that case the files are returned separately in skills; see [detachSkills].
func (r request) readSpecBody() (body []byte, skills detachedSkills, err error) {
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		body, err = r.readDocument()
		return body, nil, err
	}
	if body, err = r.readBody(maxSpecBody); err != nil {
		return nil, nil, err
	}
	if body, skills, err = detachSkills(body); err != nil {
		return nil, nil, err
	}
	return body, skills, r.admitDocument(body)
}

// detachSkills shrinks a JSON Spec that exceeds maxBody, the most that the parser accepts. It replaces each skill that
// has inline files with a placeholder that has a made-up digest. skills maps each such digest to the original skill.
// [detachedSkills.restore] puts them back after parsing. A smaller Spec is returned unchanged.
func detachSkills(definition []byte) (body []byte, skills detachedSkills, err error) {
	if len(definition) <= maxBody {
		return definition, nil, nil
	}
	skills = detachedSkills{}
	if body, err = skills.detach(definition, 0); err == nil && len(body) > maxBody {
		err = tooLarge("the body without the files of skills", maxBody)
	}
	return body, skills, err
}

type (
	detachedSkills map[string]spec.Skill
	jsonObject     = map[string]json.RawMessage
)

// maxDetachDepth limits how deep detach recurses into sub-agents. It is more than a valid Spec may have, so the parser
// rejects anything deeper.
const maxDetachDepth = 4

// detach returns a Spec without the files of its skills and of its sub-agents' skills. It leaves anything malformed
// for the parser to report.
func (d detachedSkills) detach(definition json.RawMessage, depth int) (json.RawMessage, error) {
	fields, isObject := decodeAs[jsonObject](definition)
	if !isObject || depth > maxDetachDepth {
		return definition, nil
	}
	if err := replaceEach(fields, "skills", d.detachSkill); err != nil {
		return nil, err
	}
	err := replaceEach(fields, "agents", func(agent jsonObject) (err error) {
		if agent["spec"] != nil {
			agent["spec"], err = d.detach(agent["spec"], depth+1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

func decodeAs[T any](text json.RawMessage) (value T, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	ok = decoder.Decode(&value) == nil && len(bytes.TrimSpace(text[decoder.InputOffset():])) == 0
	return value, ok
}

// replaceEach calls change for each object in the JSON array fields[name], and stores the modified array back in
// fields. It does nothing if that value is not an array.
func replaceEach(fields jsonObject, name string, change func(jsonObject) error) (err error) {
	list, isList := decodeAs[[]json.RawMessage](fields[name])
	if !isList {
		return nil
	}
	for i := range list {
		if object, isObject := decodeAs[jsonObject](list[i]); isObject {
			if err := change(object); err != nil {
				return err
			}
			if list[i], err = json.Marshal(object); err != nil {
				return err
			}
		}
	}
	fields[name], err = json.Marshal(list)
	return err
}

func (d detachedSkills) detachSkill(entry jsonObject) error {
	if entry["files"] == nil {
		return nil
	}
	files, isObject := decodeAs[jsonObject](entry["files"])
	if !isObject || len(entry) > 1 {
		return invalid("skills: a skill with files has no other field, and its files are an object that maps paths to content")
	}
	skill := spec.Skill{Files: make(map[string]spec.SkillFile, len(files))}
	for path, content := range files {
		var file spec.SkillFile
		var ok bool
		if file.Text, ok = decodeAs[string](content); !ok {
			if file, ok = decodeAs[spec.SkillFile](content); !ok {
				return invalid("skills: the file %.80q must be a string, or an object with text or base64", path)
			}
		}
		skill.Files[path] = file
	}
	placeholder := fmt.Sprintf("%064x", len(d))
	d[placeholder] = skill
	delete(entry, "files")
	for _, field := range []string{"name", "description", "digest"} {
		entry[field] = json.RawMessage(`"` + placeholder + `"`)
	}
	return nil
}

// restore puts the detached skills back into a decoded Spec.
func (d detachedSkills) restore(written *spec.Spec) {
	for i, edited := range written.Skills {
		if skill, found := d[edited.Digest]; found {
			written.Skills[i] = skill
		}
	}
	for _, agent := range written.Agents {
		if agent.Spec != nil {
			d.restore(agent.Spec)
		}
	}
}
