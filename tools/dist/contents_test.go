//testenv:gate This package costs more to link than to run.

package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestArchive_LinksWorkWithoutCheckout(t *testing.T) {
	files, err := collect(os.DirFS(testenv.Path()), included)
	check(t, err)
	archive, err := pack("windows", "psych", nil, files)
	check(t, err)
	unpacked, err := zip.NewReader(bytes.NewReader(archive.data), int64(len(archive.data)))
	check(t, err)

	links, checked := regexp.MustCompile(`\]\(([^)]+)\)`), 0
	for _, entry := range unpacked.File {
		if path.Ext(entry.Name) != ".md" {
			continue
		}
		text, err := fs.ReadFile(unpacked, entry.Name)
		check(t, err)
		for _, link := range links.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
			target, anchor, _ := strings.Cut(link[1], "#")
			if target == "" || strings.Contains(target, "://") {
				continue
			}
			checked++
			target = path.Join(path.Dir(entry.Name), target)
			if _, err := fs.Stat(unpacked, target); err != nil {
				t.Errorf("%s: %v", entry.Name, err)
			}
			if target == "psych/README.md" && anchor != "" {
				t.Errorf("%s links to a section of the README, which the archive replaces", entry.Name)
			}
		}
	}
	if checked < 100 {
		t.Errorf("only %d links were checked", checked)
	}
	text, err := fs.ReadFile(unpacked, "psych/README.md")
	check(t, err)
	if command := regexp.MustCompile(`(?m)^    (go|make) .*`).Find(text); command != nil {
		t.Errorf("the README needs a checkout for %q", command)
	}
}

func TestCollect_RejectsBrokenLink(t *testing.T) {
	_, err := collect(fstest.MapFS{"LICENSE": {}}, []string{"LICENSE"})
	if err == nil || !strings.Contains(err.Error(), "README.md has a broken link") {
		t.Errorf("got %v", err)
	}
}
