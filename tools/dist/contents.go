package main

import (
	_ "embed"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// readme replaces the repository's README, whose commands need a checkout.
//
//go:embed readme.txt
var readme []byte

// included lists what accompanies the binary, in addition to the files that its pages link to.
// The patterns exclude the database that running the example creates.
var included = []string{
	"LICENSE", "docs", "deploy/psych.service", "deploy/grafana.json",
	"deploy/example/*.yaml", "deploy/example/specs", "deploy/helm",
	"deploy/compose/config/runtime.yaml", "deploy/compose/config/secrets.yaml", "deploy/compose/config/specs",
}

// codeBlock matches a fenced code block. Code such as Output[T](result) looks like a link, but is none.
var codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```$")

// localLink matches a Markdown link to another local file, and captures its path.
var localLink = regexp.MustCompile(`\]\(([^):#\s]+)[#)]`)

// collect returns the README, the files and directories that match the patterns, and everything
// that a Markdown file among them links to. It fails if a link has no target.
func collect(root fs.FS, patterns []string) ([]file, error) {
	files := []file{{"README.md", 0o644, readme}}
	seen := map[string]bool{"README.md": true}
	add := func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules":
			return fs.SkipDir
		case entry.IsDir() || seen[name]:
			return nil
		}
		data, err := fs.ReadFile(root, name)
		files = append(files, file{name, 0o644, data})
		seen[name] = true
		return err
	}
	for _, pattern := range patterns {
		matches, _ := fs.Glob(root, pattern)
		if len(matches) == 0 {
			return nil, fmt.Errorf("no file matches %s: run this command in the repository root", pattern)
		}
		for _, match := range matches {
			if err := fs.WalkDir(root, match, add); err != nil {
				return nil, err
			}
		}
	}
	for i := 0; i < len(files); i++ { //nolint:intrange // files grows in the loop
		page := files[i]
		if !strings.HasSuffix(page.name, ".md") {
			continue
		}
		for _, link := range localLink.FindAllSubmatch(codeBlock.ReplaceAll(page.data, nil), -1) {
			if err := fs.WalkDir(root, path.Join(path.Dir(page.name), string(link[1])), add); err != nil {
				return nil, fmt.Errorf("%s has a broken link: %w", page.name, err)
			}
		}
	}
	return files, nil
}
