package skillstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Root is the read-only [filetree.Root] of /skills. For example, the file scripts/run.py of the skill "pdf" has the
// path /skills/pdf/scripts/run.py. The files have no labels.
type Root struct {
	Store journal.SkillStore
	// Skills is sorted by name, as in a Version.
	Skills []spec.Skill
}

// Find returns the skill with a name.
func (r Root) Find(name string) (spec.Skill, bool) {
	i, found := slices.BinarySearchFunc(r.Skills, name, func(listed spec.Skill, name string) int { return strings.Compare(listed.Name, name) })
	if !found {
		return spec.Skill{}, false
	}
	return r.Skills[i], true
}

// filesOf lists the files of the skill with a name, if there is one.
func (r Root) filesOf(ctx context.Context, name string) (filetree.Snapshot, error) {
	listed, found := r.Find(name)
	if !found {
		return filetree.Snapshot{}, nil
	}
	manifest, err := r.Store.ReadDocument(ctx, manifestPrefix+listed.Digest)
	if _, missing := errors.AsType[*journal.UnknownDocument](err); missing {
		err = failure.New(failure.KindInternal, fmt.Sprintf("the files of the skill %q are no longer in the store", name), err)
	}
	list, corrupt := skill.ParseManifest(string(manifest))
	files := make([]journal.File, len(list))
	for i, file := range list {
		files[i] = journal.File{
			Path:      filename.Skills + name + "/" + file.Path,
			Digest:    filePrefix + file.Digest,
			Size:      file.Size,
			MediaType: cmp.Or(filename.MediaType(file.Path), "application/octet-stream"),
		}
	}
	return filetree.Snapshot{Files: files}, cmp.Or(err, corrupt)
}

func nameIn(path string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(path, filename.Skills), "/")
	return name
}

// Stat implements [filetree.Root].
func (r Root) Stat(ctx context.Context, path string) (journal.File, bool, error) {
	files, err := r.filesOf(ctx, nameIn(path))
	if err != nil {
		return journal.File{}, false, err
	}
	return files.Stat(ctx, path)
}

// listedBytes estimates the memory of one entry of a listing. All skills together may have half a million.
const listedBytes = 1 << 10

// List implements [filetree.Root].
func (r Root) List(ctx context.Context, dir string) (entries []journal.File, err error) {
	if dir != filename.Skills {
		files, err := r.filesOf(ctx, nameIn(dir))
		if err != nil {
			return nil, err
		}
		return files.List(ctx, dir)
	}
	for _, listed := range r.Skills {
		files, err := r.filesOf(ctx, listed.Name)
		if err == nil {
			err = membudget.Charge(ctx, int64(len(files.Files))*listedBytes)
		}
		if err != nil {
			return nil, err
		}
		entries = append(entries, files.Files...)
	}
	slices.SortFunc(entries, func(a, b journal.File) int { return strings.Compare(a.Path, b.Path) }) // "a-b/" precedes "a/"
	return entries, nil
}

// Read implements [filetree.Root]. The caller must not modify the result.
func (r Root) Read(ctx context.Context, file journal.File) ([]byte, error) {
	if file.Size == 0 {
		return nil, nil
	}
	return r.Store.ReadDocument(ctx, file.Digest)
}

// CheckChange implements [filetree.Root].
func (Root) CheckChange(context.Context, journal.File) error {
	return failure.New(failure.KindAccessDenied, filename.Skills+" is read-only", nil)
}

// maxListed limits the files that the result of load_skill names.
const maxListed = 50

// Load returns the result of load_skill: the instructions of a skill, and the paths of its other files.
func (r Root) Load(ctx context.Context, name string) (string, error) {
	dir := filename.Skills + name + "/"
	files, err := r.List(ctx, dir)
	i, found := journal.FindFile(files, dir+skill.Main)
	if !found {
		return "", cmp.Or(err, errors.New("the stored skill has no "+skill.Main))
	}
	main, err := filetree.Content(ctx, r, files[i])
	if err != nil {
		return "", err
	}
	body, err := skill.Body(string(main))
	if err != nil {
		return "", err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "<skill_content name=%q>\n%s\n", name, body)
	files = slices.Delete(files, i, i+1)
	if len(files) > 0 {
		fmt.Fprintf(&text, "\nRelative paths in this skill start at %s. Use read_file for its other files:\n", dir)
	}
	for _, file := range files[:min(len(files), maxListed)] {
		text.WriteString(file.Path + "\n")
	}
	if len(files) > maxListed {
		fmt.Fprintf(&text, "[list_files shows %d more]\n", len(files)-maxListed)
	}
	return text.String() + "</skill_content>", nil
}
