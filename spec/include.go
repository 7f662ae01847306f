package spec

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/skill"
)

// maxIncludedBytes limits the total size of the files that one Spec includes. A file counts each time it is included.
const maxIncludedBytes = 4 << 20

// ParseWithFiles is like [Parse], but replaces each [Agent.File] with the Spec that read returns for that path. A
// relative path is first joined to the directory of the file that names it. Use it only for trusted Specs, because
// they choose the paths. It replaces each [Spec.InstructionsFile] with the file's text in the same way.
//
// It also replaces each [Skill.Path] with the skills in that directory. It lists the directory in the operating
// system's file system, and calls read for the content of each file. For any other file system, use [ReadSkills].
func ParseWithFiles(file string, data []byte, read func(path string) ([]byte, error)) (Version, error) {
	p := &parser{read: read}
	written, err := p.parse(file, data, "", 0)
	if err != nil {
		return Version{}, err
	}
	parsed, err := version(written)
	if p.literalSecret != nil && !parsed.isStoredForm(data) {
		return Version{}, p.literalSecret
	}
	if err == nil && p.hasInstructionsFile {
		// A resumed Run reads the canonical form back, and the text may have made it exceed the reader's limits.
		if _, err := strictyaml.Decode(file+" with its instructions_file", parsed.canonical, &Spec{}); err != nil {
			return Version{}, err
		}
	}
	parsed.warnings = append(p.warnings, parsed.warnings...)
	return parsed, err
}

// parser reads a Spec and the files of its sub-agents.
type parser struct {
	// read is nil if files are not permitted.
	read func(path string) ([]byte, error)
	// open holds the files that are being parsed, outermost first.
	open                []string
	includedBytes       int
	hasInstructionsFile bool
	// skills holds the skills of each directory that has been read, and skillBytes their total size.
	skills     map[string][]skill.Found
	skillBytes int64
	warnings   []string
	// literalSecret is the error for the first header that seems to hold a secret, or nil.
	literalSecret error
}

// parse decodes and validates a file whose Spec is depth levels below the root. name is the Spec's default name.
func (p *parser) parse(file string, data []byte, name string, depth int) (written Spec, err error) {
	source, err := strictyaml.Decode(file, data, &written)
	if err != nil {
		return written, err
	}
	if p.read != nil {
		p.open = append(p.open, filepath.Clean(file))
		defer func() { p.open = p.open[:len(p.open)-1] }()
		if err := p.includeAll(source, "$", &written, depth); err != nil {
			return written, err
		}
	}
	written = written.withStandardSpellings()
	written.Name = cmp.Or(written.Name, name)
	found := validateAt(written, depth)
	checkFileValues(source, "$", written, &found)
	if p.literalSecret == nil {
		var literals strictyaml.Problems
		findLiteralSecrets("$", written, &literals)
		p.literalSecret = source.First(literals)
	}
	return written, source.First(found)
}

// includeAll replaces the paths of the instructions, skills and agents of the Spec at path, in place. It leaves to
// validation the agents that exceed a limit or have both a file and a Spec.
func (p *parser) includeAll(source *strictyaml.Source, path string, written *Spec, depth int) (err error) {
	if err := p.includeInstructions(source, path+".instructions_file", written); err != nil {
		return err
	}
	agents := written.Agents
	if err := p.includeSkills(source, path, written); err != nil || depth == maxAgentDepth || len(agents) > maxAgents {
		return err
	}
	for i := 0; i < len(agents) && err == nil; i++ {
		agent := &agents[i]
		at := strictyaml.Index(path+".agents", i)
		switch {
		case agent.Spec != nil:
			err = p.includeAll(source, at+".spec", agent.Spec, depth+1)
		case agent.File != "":
			err = p.include(source, at+".file", agent, depth+1)
		}
	}
	return err
}

// resolve returns a path that the current file names.
func (p *parser) resolve(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(filepath.Dir(p.open[len(p.open)-1]), path)
}

func (p *parser) include(source *strictyaml.Source, path string, agent *Agent, depth int) error {
	file := p.resolve(agent.File)
	if first := slices.Index(p.open, file); first >= 0 {
		return source.Invalid(path, "the Specs include each other in a cycle: %s -> %s", strings.Join(p.open[first:], " -> "), file)
	}
	data, err := p.readCounted(source, path, file, "the files of the sub-agents")
	if err != nil {
		return err
	}
	included, err := p.parse(file, data, agent.Name, depth)
	agent.File = ""
	agent.Spec = &included
	return err
}

// includeInstructions leaves to validation a Spec that has both instructions and a file.
func (p *parser) includeInstructions(source *strictyaml.Source, path string, written *Spec) error {
	if written.InstructionsFile == "" || written.Instructions != "" {
		return nil
	}
	file := p.resolve(written.InstructionsFile)
	data, err := p.readCounted(source, path, file, "the included files")
	if err != nil {
		return err
	}
	decoded, isText := charset.Decode(data)
	text := string(decoded)
	if !isText || !printable(text, "\n\r\t") {
		return source.Invalid(path, "%s must be UTF-8 text without control characters; save it as UTF-8", file)
	}
	written.Instructions = text
	written.InstructionsFile = ""
	p.hasInstructionsFile = true
	return nil
}

// readCounted reads the file that the field at path names, and counts it toward [maxIncludedBytes]. subject starts
// the error for that limit.
func (p *parser) readCounted(source *strictyaml.Source, path, file, subject string) ([]byte, error) {
	data, err := p.read(file)
	if err != nil {
		return nil, source.Invalid(path, "%v", err)
	}
	p.includedBytes += len(data)
	if p.includedBytes > maxIncludedBytes {
		return nil, source.Invalid(path, "%s exceed %d bytes in total", subject, maxIncludedBytes)
	}
	return data, nil
}
