package spec

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
)

// Skill is an Agent Skill (https://agentskills.io): instructions that the model loads when a task needs them, and
// their files. Write it as a Path, as Files, or with the Name, Description and Digest of a skill that the tenant has
// already stored. In a Version, only those three are set.
type Skill struct {
	// Path is a skill's directory, or a directory of skills, relative to the Spec's file. It works only in the
	// operator's files. A string in place of a Skill is its Path.
	Path string `yaml:"path"`
	// Files is the skill's content, by paths such as SKILL.md and scripts/extract.py.
	Files map[string]SkillFile `yaml:"files"`
	// Name is the name that the model passes to load_skill.
	Name string `yaml:"name"`
	// Description tells the model when to load the skill.
	Description string `yaml:"description"`
	// Digest is a SHA-256 that covers the path and content of every file.
	Digest string `yaml:"digest"`

	// content is never modified. It is nil if only the store has the files.
	content map[string]string
}

// SkillFile is the content of one file of a [Skill]. A string in its place is its Text.
type SkillFile struct {
	// Text is the content of a text file.
	Text string `yaml:"text"`
	// Base64 is the content of any other file, in standard base64.
	Base64 string `yaml:"base64"`
}

// SetShorthand decodes the short form in a file: a string is a path.
func (s *Skill) SetShorthand(path string) { *s = Skill{Path: path} }

// SetShorthand decodes the short form in a file: a string is the file's text.
func (f *SkillFile) SetShorthand(text string) { *f = SkillFile{Text: text} }

// ReadSkills reads the skill at the root of fsys, or all skills below it, for [Spec.Skills]. The warnings name what
// was skipped, such as a SKILL.md without a description. It fails with a [failure.SpecInvalid] if it finds no skill.
func ReadSkills(fsys fs.FS) (skills []Skill, warnings []string, err error) {
	found, warnings, err := skill.Source{FS: fsys}.Find()
	if err == nil {
		skills, err = skillSet{}.add(nil, found)
	}
	if err != nil {
		return nil, nil, failure.New(failure.KindSpecInvalid, err.Error(), err)
	}
	return skills, warnings, nil
}

// skillSet holds the skills that were found for one Spec, by name.
type skillSet map[string]skill.Found

// add appends the skills that are new. A directory that two paths include counts once.
func (set skillSet) add(skills []Skill, found []skill.Found) ([]Skill, error) {
	for _, listed := range found {
		if earlier, twice := set[listed.Name]; !twice {
			set[listed.Name] = listed
			skills = append(skills, skillOf(listed.Skill))
		} else if earlier.Directory != listed.Directory {
			return nil, fmt.Errorf("two skills are named %q: %s and %s; rename or remove one", listed.Name, earlier.Directory, listed.Directory)
		}
	}
	return skills, nil
}

func skillOf(parsed skill.Skill) Skill {
	return Skill{Name: parsed.Name, Description: parsed.Description, Digest: parsed.Digest, content: parsed.Files}
}

// Content yields the path and content of each file. It returns nil if the skill was given by its Digest, as in a
// Version that was read from a store.
func (s Skill) Content() iter.Seq2[string, string] {
	if s.content == nil {
		return nil
	}
	return maps.All(s.content)
}

// HasSkills reports whether the Version or one of its sub-agents has skills.
func (v Version) HasSkills() bool { return v.hasSkills }

// SystemPrompt returns the Spec's instructions, followed by the names and descriptions of its skills.
func (v Version) SystemPrompt() string { return v.prompt }

// skillsHeading precedes the list of skills. The requests of past Runs are rebuilt with this text.
const skillsHeading = "# Skills\n\n" +
	"These skills hold instructions for specific tasks. When a task matches a skill's description, call load_skill with its name " +
	"before you act. A loaded skill stays in effect, so load it only once.\n"

func (s Spec) systemPrompt() string {
	if len(s.Skills) == 0 || !slices.Contains(s.fileTools(), toolkind.LoadSkill) {
		return s.Instructions
	}
	var prompt strings.Builder
	if s.Instructions != "" {
		prompt.WriteString(strings.TrimRight(s.Instructions, "\n") + "\n\n")
	}
	prompt.WriteString(skillsHeading)
	for _, listed := range s.Skills {
		fmt.Fprintf(&prompt, "\n- %s: %s", listed.Name, listed.Description)
	}
	return prompt.String()
}

// parsed returns the skill that Files holds.
func (s Skill) parsed() (Skill, error) {
	if s.Path+s.Name+s.Description+s.Digest != "" {
		return s, errors.New("a skill with files has no other field; its SKILL.md gives the name and description")
	}
	content := make(map[string]string, len(s.Files))
	for name, file := range s.Files {
		decoded, err := base64.StdEncoding.DecodeString(file.Base64)
		if err != nil || (file.Text != "" && file.Base64 != "") {
			return s, fmt.Errorf("the file %.80q must have either text or valid base64", name)
		}
		content[name] = file.Text + string(decoded)
	}
	parsed, _, err := skill.New("", content)
	if err != nil {
		return s, err
	}
	return skillOf(parsed), nil
}

// withParsedFiles returns a copy of skills in which all valid Files are parsed. Validation reports the others.
func withParsedFiles(skills []Skill) []Skill {
	skills = slices.Clone(skills)
	for i, listed := range skills {
		if listed.Files != nil {
			skills[i], _ = listed.parsed()
		}
	}
	return skills
}

func (s Skill) check() error {
	switch {
	case s.Files != nil:
		_, err := s.parsed()
		return err
	case s.Path != "" && s.Name+s.Description+s.Digest != "":
		return errors.New("a skill with a path has no other field")
	case s.Path != "":
		return errors.New("a path works only in the operator's Spec files; give the skill's content under files, or use spec.ReadSkills in Go")
	case !skill.ValidDigest(s.Digest):
		return errors.New("a skill needs a path, files, or the digest of a stored skill")
	case !skill.ValidName(s.Name):
		return fmt.Errorf("the skill's name %.80q must have up to %d bytes of letters, digits, \"-\", \"_\" and \".\"", s.Name, skill.MaxNameBytes)
	case !skill.ValidDescription(s.Description):
		return fmt.Errorf("the skill's description must be one line of up to %d bytes", skill.MaxDescriptionBytes)
	default:
		return nil
	}
}

func validateSkills(s Spec, found *strictyaml.Problems) {
	seen := make(map[string]bool, len(s.Skills))
	for i, listed := range s.Skills {
		if err := listed.check(); err != nil {
			found.Add(strictyaml.Index("$.skills", i), "%v", err)
		} else if seen[listed.Name] {
			found.Add(strictyaml.Index("$.skills", i), "two skills are named %q; rename or remove one", listed.Name)
		}
		seen[listed.Name] = true
	}
}

// checkSkillTotal applies the limits of a whole Spec, which must be valid.
func checkSkillTotal(root Spec) error {
	var count int
	var bytes int64
	var add func(Spec)
	add = func(s Spec) {
		for _, listed := range s.Skills {
			count = count + 1
			bytes = bytes + skill.Size(listed.content)
		}
		for _, agent := range s.Agents {
			add(*agent.Spec)
		}
	}
	add(root)
	if err := skill.CheckTotal(count, bytes); err != nil {
		return failure.New(failure.KindSpecInvalid, "skills: "+err.Error(), nil)
	}
	return nil
}

func canonicalSkills(skills []Skill) []object {
	forms := make([]object, len(skills))
	for i, listed := range skills {
		forms[i] = object{"name": listed.Name, "description": listed.Description, "digest": listed.Digest}
	}
	return forms
}
