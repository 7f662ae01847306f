package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// onVersion returns an administration operation that looks up the Spec Version that the request's path names, and
// passes it to do.
func onVersion(do func(*API, request, spec.Version) (response, error)) operation {
	return func(a *API, r request) (response, error) {
		return adminRoute(func(c admin.Client, r request) (response, error) {
			version, err := a.findVersion(c, r)
			if err != nil {
				return response{}, err
			}
			return do(a, r, version)
		}, "tenant")(a, r)
	}
}

// findVersion returns the Version whose Spec name and hash are in the request's path. It searches that Spec's
// publication history. An operator can also get a Version that was never published through the API, such as one from a
// Spec file. Such a Version must be the Spec's current one, or be used by a stored Run.
func (a *API) findVersion(c admin.Client, r request) (spec.Version, error) {
	name := r.PathValue("spec")
	hash := r.PathValue("version")
	isOperator := r.caller.Is(access.Operator)
	missing := notFound(fmt.Sprintf("the Spec %.80q has no Version %.80q", name, hash))
	if current := a.Specs()[name]; isOperator && current.Hash() == hash {
		return current, nil
	}
	if found, err := findPublished(r.Context(), c, r.managedTenant(), name, hash); found != nil {
		return storedspec.Published(r.Context(), found.Tenant, name, found.Definition, "")
	} else if err != nil && (!isOperator || !errors.Is(err, admin.ErrNotFound)) {
		return spec.Version{}, err
	}
	if !isOperator || !skill.ValidDigest(hash) {
		return spec.Version{}, missing
	}
	runs, err := a.runs.SearchForDisplay(r.Context(), journal.Filter{Query: journal.Query{Limit: 1}, Spec: name, Version: hash})
	if len(runs) == 0 {
		return spec.Version{}, cmp.Or(err, missing)
	}
	started, err := a.runs.Started(r.Context(), runs[0].RunID)
	if started == nil {
		return spec.Version{}, cmp.Or(err, missing)
	}
	return storedspec.OfRun(r.Context(), "the Spec "+name, started)
}

// findPublished searches the publication history of a tenant's Spec for the Version with the given hash. It returns nil
// if there is none.
func findPublished(ctx context.Context, c admin.Client, tenant, name, hash string) (*admin.Spec, error) {
	for page := (admin.Page{}); ; {
		versions, next, err := c.SpecVersions(ctx, tenant, name, page)
		if i := slices.IndexFunc(versions, func(published admin.Spec) bool { return published.Version == hash }); i >= 0 {
			return &versions[i], nil
		}
		page.After = next
		if err != nil || next == "" {
			return nil, err
		}
	}
}

func (*API) readSpecVersion(_ request, version spec.Version) (response, error) {
	return response{body: map[string]any{
		"name":       version.Name(),
		"version":    version.Hash(),
		"definition": json.RawMessage(rawjson.Reorder(version.Canonical(), version.OutputOrder())),
	}}, nil
}

// skillFiles lists the files of the skill whose digest is in the request's path. Their content can be read from root.
// dir is the skill's directory, with which each file's path starts.
func (a *API) skillFiles(r request, version spec.Version) (root filetree.Root, files []journal.File, dir string, err error) {
	skills := skillstore.All(version.Spec())
	i := slices.IndexFunc(skills, func(listed spec.Skill) bool { return listed.Digest == r.PathValue("digest") })
	if i < 0 {
		return nil, nil, "", notFound("the Version has no skill with that digest")
	}
	dir = filename.Skills + skills[i].Name + "/"
	if content := skills[i].Content(); content != nil { // the store has it only after the first Run
		texts := maps.Collect(content)
		for _, name := range slices.Sorted(maps.Keys(texts)) {
			files = append(files, journal.File{Path: dir + name, Size: len(texts[name])})
		}
		return heldSkill{texts: texts, dir: dir}, files, dir, nil
	}
	root = skillstore.Root{Store: storeext.Find[journal.SkillStore](a.engine.Store), Skills: skills[i : i+1]}
	files, err = root.List(r.Context(), dir)
	if _, removed := errors.AsType[*journal.UnknownDocument](err); removed {
		err = notFound(err.Error())
	}
	return root, files, dir, err
}

func (a *API) listSkillFiles(r request, version spec.Version) (response, error) {
	type listed struct {
		Path string `json:"path"`
		Size int    `json:"size"`
	}
	_, files, dir, err := a.skillFiles(r, version)
	var rows []listed
	for _, file := range files {
		rows = append(rows, listed{strings.TrimPrefix(file.Path, dir), file.Size})
	}
	return listOf("files", rows), err
}

func (a *API) downloadSkillFile(r request, version spec.Version) (response, error) {
	root, files, dir, err := a.skillFiles(r, version)
	i, found := journal.FindFile(files, dir+r.PathValue("path"))
	if !found {
		return response{}, cmp.Or(err, notFound("the skill has no such file"))
	}
	data, err := filetree.Content(r.Context(), root, files[i])
	return response{stream: func(w http.ResponseWriter) {
		writeContent(w, "application/octet-stream", "attachment", path.Base(files[i].Path), data)
	}}, err
}

// heldSkill is a [filetree.Root] for a skill whose files are in memory instead of the store. texts maps each file's
// path, relative to dir, to its content.
type heldSkill struct {
	filetree.Snapshot

	texts map[string]string
	dir   string
}

// Read implements [filetree.Root].
func (s heldSkill) Read(_ context.Context, file journal.File) ([]byte, error) {
	return []byte(s.texts[strings.TrimPrefix(file.Path, s.dir)]), nil
}
