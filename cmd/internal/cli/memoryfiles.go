package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/messages"
)

func (p *program) memoryCommand() *cobra.Command {
	var options psych.MemoryOptions
	put := p.memoryAction("put NAME PATH", "Replace a file with standard input", func(ctx context.Context, memory psych.AgentMemory, path string) error {
		var content []byte // readInput would remove the final newline
		_, err := p.readInput(ctx, func(in io.Reader) (_ []byte, err error) {
			content, err = io.ReadAll(io.LimitReader(in, memories.MaxFileBytes+1))
			return nil, err
		})
		if err != nil {
			return err
		}
		if len(content) > memories.MaxFileBytes {
			return usageError(fmt.Sprintf("a memory file may have at most %d KiB", memories.MaxFileBytes>>10), nil)
		}
		return p.printResult(memory.Replace(ctx, path, content, options))
	})
	put.Flags().BoolVar(&options.ClearLabels, "clear-labels", false, "remove the file's labels, which it otherwise keeps")
	remove := p.memoryAction("rm NAME PATH", "Delete a file", func(ctx context.Context, memory psych.AgentMemory, path string) error {
		return memory.Delete(ctx, path, options.IfVersion)
	})
	for _, cmd := range []*cobra.Command{put, remove} {
		cmd.Flags().StringVar(&options.IfVersion, "if-match", "", "fail unless the file has this `VERSION`")
	}
	cmd := commandGroup("memory", "List, read, replace and delete what agents remember",
		p.memoryAction("list [NAME]", "List files with their labels and the Runs that wrote them", p.listMemory),
		p.memoryAction("get NAME PATH", "Print a file", p.printMemoryFile), put, remove)
	cmd.Long = cmd.Short + `.

NAME is the name of a Spec, or its memory.name. PATH is relative to /memory.`
	cmd.Example = `  runtime memory list --scope acme/ann
  runtime memory get support MEMORY.md --scope acme/ann
  runtime memory put support MEMORY.md --scope acme/ann < reviewed.md`
	return cmd
}

func (p *program) listMemory(ctx context.Context, memory psych.AgentMemory, _ string) error {
	files, err := memory.List(ctx)
	for _, file := range files {
		err = p.printResult(file, err)
	}
	return err
}

func (p *program) printMemoryFile(ctx context.Context, memory psych.AgentMemory, path string) error {
	file, err := memory.Read(ctx, path)
	if err != nil {
		return err
	}
	text := string(file.Content)
	if terminal.IsTerminal(p.out) { // a model wrote it, so it may contain escape sequences
		text = terminal.PrintableLines(text)
	}
	_, err = io.WriteString(p.out, text)
	return err
}

// memoryAction returns a command whose arguments are a memory's name and a path, as far as its usage line has them.
func (p *program) memoryAction(use, short string, do func(ctx context.Context, memory psych.AgentMemory, path string) error) *cobra.Command {
	return p.scoped(&cobra.Command{Use: use, Short: short, RunE: func(cmd *cobra.Command, args []string) error {
		if most := len(strings.Fields(use)) - 1; len(args) > most || len(args) < most-strings.Count(use, "[") {
			return usageError(fmt.Sprintf("got %d arguments; usage: %s", len(args), cmd.UseLine()), nil)
		}
		scope, err := messages.ParseScope(p.scope)
		if err != nil {
			return err
		}
		return p.withAdmin(cmd, func(rt *deployment.Runtime, _ admin.Client) error {
			args = append(args, "", "")
			return do(cmd.Context(), rt.AgentMemory(scope, args[0]), strings.TrimPrefix(args[1], "/memory/"))
		})
	}})
}
