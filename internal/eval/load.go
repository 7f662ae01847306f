package eval

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/livefile"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/offer"
)

// Case is a case with its compiled expectations.
type Case struct {
	*evalcase.Case
	File string

	tools                    map[string]evalcase.Tool
	expect, expectWithFaults []expectation
}

// Load reads case files. A directory stands for its YAML and JSON files, including those of its subdirectories. The error
// for an invalid case starts with FILE:LINE.
func Load(paths ...string) (cases []*Case, err error) {
	for _, path := range paths {
		files, err := caseFiles(path)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if slices.ContainsFunc(cases, func(c *Case) bool { return filepath.Clean(c.File) == filepath.Clean(file) }) {
				continue
			}
			c, err := loadFile(file)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(cases, func(other *Case) bool { return other.Name == c.Name }) {
				c.Name = file // reports must tell the cases apart
			}
			cases = append(cases, c)
		}
	}
	return cases, nil
}

func caseFiles(path string) (files []string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	var search caseSearch
	if err := search.addDirectory(path, info); err != nil {
		return nil, err
	}
	files = search.files
	if len(files) == 0 {
		return nil, failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s has no case files; create one with: runtime eval add RUN --out FILE", path), nil)
	}
	return files, nil
}

// caseSearch collects the case files of a directory tree.
type caseSearch struct {
	files []string
	// visited holds the directories that have been read, because a symbolic link may lead back to one.
	visited []fs.FileInfo
}

// addDirectory adds the YAML and JSON files under a directory. It follows symbolic links, and skips hidden names.
func (s *caseSearch) addDirectory(directory string, info fs.FileInfo) error {
	if slices.ContainsFunc(s.visited, func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
		return nil
	}
	s.visited = append(s.visited, info)
	entries, err := os.ReadDir(directory)
	if err != nil {
		return unreadable(directory, err)
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		path := filepath.Join(directory, entry.Name())
		if target, err := os.Stat(path); err == nil && target.IsDir() {
			if err := s.addDirectory(path, target); err != nil {
				return err
			}
		} else if slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) {
			s.files = append(s.files, path)
		}
	}
	return nil
}

func unreadable(path string, err error) error {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		err = at.Err // the message already names the file
	}
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("cannot read the case %s: %v", path, err), err)
}

func loadFile(file string) (*Case, error) {
	data, err := livefile.ReadLimited(filepath.Clean(file), strictyaml.LargeSize)
	if err != nil {
		return nil, unreadable(file, err)
	}
	return Parse(file, data)
}

// Parse reads one case and compiles its expectations. An error starts with FILE:LINE.
func Parse(file string, data []byte) (*Case, error) {
	parsed, source, err := evalcase.Parse(file, data)
	if err != nil {
		return nil, err
	}
	var found strictyaml.Problems
	compileAll := func(path string, texts []evalcase.Expectation) (compiled []expectation) {
		for i, text := range texts {
			parsed, err := compile(text)
			if err != nil {
				found.Add(strictyaml.Index(path, i), "%v", err)
			}
			compiled = append(compiled, parsed)
		}
		return compiled
	}
	c := &Case{
		Case:             parsed,
		File:             file,
		tools:            parsed.Tools(),
		expect:           compileAll("$.expect", parsed.Expect),
		expectWithFaults: compileAll("$.expect_with_faults", parsed.ExpectWithFaults),
	}
	return c, source.First(found)
}

// DefineHostTools replaces the recorded definitions of host tools with a program's current ones, and adds those that a
// case lacks. For example, the model then sees a description that was edited after the recording. The case still answers
// the calls.
func DefineHostTools(cases []*Case, tools []offer.HostTool) {
	for _, c := range cases {
		for _, current := range tools {
			c.HostTools = append(slices.DeleteFunc(c.HostTools, func(recorded evalcase.Tool) bool { return recorded.Name == current.Name }),
				evalcase.Tool{
					Name:        current.Name,
					Class:       string(current.Class),
					Description: current.Description,
					InputSchema: evalcase.JSON(current.InputSchema),
				})
		}
		c.tools = c.Tools()
	}
}
