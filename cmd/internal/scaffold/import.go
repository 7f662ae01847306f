package scaffold

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tailscale/hujson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

// clientFile is the union of the clients' formats.
type clientFile struct {
	MCPServers map[string]json.RawMessage // Claude and Cursor
	Servers    map[string]json.RawMessage // VS Code
	Inputs     []input                    // VS Code
	MCP        *clientFile                // VS Code's settings.json
	Projects   map[string]clientFile      // Claude Code's ~/.claude.json, by directory
	// DisabledMCPServers is Claude Code's list of names. Other tools store an object here.
	DisabledMCPServers any
	// members holds the file's top level, for [clientFile.bareServers].
	members map[string]json.RawMessage
}

func (f clientFile) disables(name string) bool {
	names, _ := f.DisabledMCPServers.([]any)
	return slices.Contains(names, any(name))
}

// bareServers returns the servers of a file that lists them at its top level, as a Claude Code plugin may. It returns
// nil for any other file. For example, a misspelled "mcpServers" has no URL or command of its own, and a package.json
// has a URL under "repository", but also members that are not objects.
func (f clientFile) bareServers() map[string]json.RawMessage {
	if f.MCPServers != nil || f.Servers != nil {
		return nil
	}
	entries := maps.Clone(f.members)
	delete(entries, "$schema")
	hasServer := false
	for _, entry := range entries {
		if !rawjson.IsObject(entry) {
			return nil
		}
		hasServer = hasServer || isServer(entry)
	}
	if !hasServer {
		return nil
	}
	return entries
}

// isServer reports whether an object has a URL or a command. Claude Code's settings.json has commands that are not servers,
// such as "statusLine". Those have the type "command".
func isServer(entry json.RawMessage) bool {
	var from struct{ Type, URL, ServerURL, Command string }
	if json.Unmarshal(entry, &from) != nil || from.Type == "command" {
		return false
	}
	return cmp.Or(from.URL, from.ServerURL, from.Command) != ""
}

// input is a value for which VS Code prompts.
type input struct{ ID, Default string }

// maxBrackets limits the recursion of the JSONC parser.
const maxBrackets = 100_000

var syntaxPosition = regexp.MustCompile(`line \d+, column \d+`)

// parseClientFile never quotes the file, which may contain secrets.
func parseClientFile(data []byte) (file clientFile, err error) {
	data = append(yamlinput.Text(data), '\n') // the last line may be a comment
	if !utf8.Valid(data) {
		return file, errors.New("the file is not UTF-8 text; save it as UTF-8")
	}
	if bytes.Count(data, []byte("["))+bytes.Count(data, []byte("{")) > maxBrackets {
		return file, errors.New("the file has too many objects and arrays")
	}
	if data, err = hujson.Standardize(data); err != nil {
		return file, fmt.Errorf("invalid JSON at %s", syntaxPosition.FindString(err.Error()))
	}
	if err := cmp.Or(unmarshal(data, &file), unmarshal(data, &file.members)); err != nil {
		return file, err
	}
	if file.MCP != nil && len(file.MCP.Servers) > 0 {
		file = *file.MCP
	}
	return file, nil
}

func unmarshal(data []byte, into any) error {
	err := json.Unmarshal(data, into)
	if mistyped, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if mistyped.Field == "" {
			return errors.New("expected a JSON object")
		}
		return fmt.Errorf("%s has the wrong type", strings.ToLower(mistyped.Field))
	}
	return err
}

// IsClientFile reports whether data is an MCP client's list of servers.
func IsClientFile(data []byte) bool {
	file, err := parseClientFile(data)
	return err == nil && (file.MCPServers != nil || file.Servers != nil)
}

// Import adds the servers of the client configuration that was read from path. A server
// that cannot be imported is skipped with a note. Import fails if none can be imported.
func (p *Project) Import(path string, data []byte) error {
	file, err := parseClientFile(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	current, err := filepath.Abs(".")
	if err != nil {
		return err
	}
	entries := map[string]json.RawMessage{}
	maps.Copy(entries, file.Servers)
	maps.Copy(entries, file.MCPServers)
	project := file.Projects[filepath.ToSlash(current)]
	maps.Copy(entries, project.MCPServers)
	if len(entries) == 0 {
		entries = file.bareServers()
	}
	if len(entries) == 0 {
		return fmt.Errorf(`%s has no servers under "mcpServers" or "servers"`, path)
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		s := &server{alias: unique(aliasOf(name), p.Servers()), workspace: workspaceOf(path, current), inputs: file.Inputs}
		if s.alias != name {
			s.note("renamed to %s", s.alias)
		}
		if file.disables(name) || project.disables(name) {
			s.notes = []string{"skipped: it is disabled"}
		} else if err := s.convert(entries[name]); err != nil {
			s.notes = []string{"skipped: " + err.Error()}
		} else {
			p.servers = append(p.servers, s)
		}
		for _, note := range s.notes {
			p.Notes = append(p.Notes, fmt.Sprintf("server %q: %s", name, note))
		}
	}
	if len(p.servers) == 0 {
		return fmt.Errorf("%s has no server that can be imported: %s", path, strings.Join(p.Notes, "; "))
	}
	return nil
}

var separators = regexp.MustCompile(`[^A-Za-z0-9-]+`)

// aliasOf turns any text into a valid server alias, which is also a valid secret name.
func aliasOf(name string) string {
	const maxLength = 48
	alias := separators.ReplaceAllString(name, "_")
	alias = strings.Trim(alias[:min(len(alias), maxLength)], "_-")
	if !plain.MatchString(alias) {
		return "server" + alias
	}
	return alias
}

func unique(name string, taken []string) string {
	candidate := name
	for n := 2; slices.Contains(taken, candidate); n++ {
		candidate = fmt.Sprintf("%s-%d", name, n)
	}
	return candidate
}
