package spec

import (
	"os"
	"path/filepath"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/skill"
)

// includeSkills replaces each path among the skills of the Spec at path with the skills in that directory. Other
// entries keep their index, so that validation reports their line.
func (p *parser) includeSkills(source *strictyaml.Source, path string, written *Spec) error {
	set := skillSet{}
	added := []Skill(nil)
	var free []int
	for i, entry := range written.Skills {
		if entry.Path == "" || entry.Files != nil || entry.Name+entry.Description+entry.Digest != "" {
			continue
		}
		found, err := p.findSkills(p.resolve(entry.Path))
		if err == nil {
			added, err = set.add(added, found)
		}
		if err != nil {
			return source.Invalid(strictyaml.Index(path+".skills", i), "%v", err)
		}
		free = append(free, i)
	}
	for len(free) > len(added) { // the paths overlap
		last := free[len(free)-1]
		written.Skills = append(written.Skills[:last], written.Skills[last+1:]...)
		free = free[:len(free)-1]
	}
	for n, i := range free {
		written.Skills[i] = added[n]
	}
	written.Skills = append(written.Skills, added[len(free):]...)
	return nil
}

// findSkills reads a directory once, however many sub-agents name it.
func (p *parser) findSkills(dir string) ([]skill.Found, error) {
	if filepath.Base(dir) == skill.Main {
		dir = filepath.Dir(dir)
	}
	if found, known := p.skills[dir]; known {
		return found, nil
	}
	found, warnings, err := p.skillSource(dir).Find()
	if err != nil {
		return nil, err
	}
	for _, parsed := range found {
		p.skillBytes += skill.Size(parsed.Files)
	}
	if p.skills == nil {
		p.skills = map[string][]skill.Found{}
	}
	p.skills[dir] = found
	p.warnings = append(p.warnings, warnings...)
	return found, skill.CheckTotal(0, p.skillBytes)
}

// skillSource returns a directory of the operator's, which may link to a skill anywhere on the host.
func (p *parser) skillSource(dir string) skill.Source {
	return skill.Source{
		FS:   os.DirFS(dir),
		Path: dir,
		Read: func(name string) ([]byte, error) { return p.read(filepath.Join(dir, filepath.FromSlash(name))) },
		Elsewhere: func(link string) (skill.Source, error) {
			target, err := filepath.EvalSymlinks(filepath.Join(dir, filepath.FromSlash(link)))
			return p.skillSource(target), err
		},
	}
}
