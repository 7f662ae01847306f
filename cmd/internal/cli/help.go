package cli

import "github.com/spf13/cobra"

// helpSection is a part of "runtime --help": the commands for one task.
type helpSection struct {
	title    string
	commands []*cobra.Command
}

func init() { //nolint:gochecknoinits // setting it for each command line would be a data race in tests
	// Cobra sorts commands by name, which would list "chat" before "init". It has only this global setting.
	cobra.EnableCommandSorting = false
}

// helpSections returns all top-level commands, in the order of the help.
func (p *program) helpSections() []helpSection {
	return []helpSection{
		{"Get started", []*cobra.Command{
			p.initCommand(),
			p.runCommand(),
			p.chatCommand(),
			p.demoCommand(),
		}},
		{"Build and test an agent", []*cobra.Command{
			p.checkCommand(),
			p.probeCommand(),
			p.toolsCommand(),
			p.pinCommand(),
			p.evalCommand(),
			p.policyCommand(),
			p.schemaCommand(),
		}},
		{"Inspect and approve", []*cobra.Command{
			p.runsCommand(),
			p.memoryCommand(),
			p.schedulesCommand(),
		}},
		{"Serve and administer", []*cobra.Command{
			p.serveCommand(),
			p.doctorCommand(),
			p.tokenCommand(),
			p.adminCommand(),
			p.clusterCommand(),
		}},
		{"Maintain the store", []*cobra.Command{
			p.backupCommand(),
			p.restoredCommand(),
			p.migrateCommand(),
			p.copyCommand(),
			p.vacuumCommand(),
			p.rekeyCommand(),
			p.rewriteCommand(),
		}},
		{"About this program", []*cobra.Command{
			p.versionCommand(),
		}},
	}
}

// addSections adds the sections' commands to root. Cobra's own commands, help and completion, join the last section.
func addSections(root *cobra.Command, sections []helpSection) {
	for _, section := range sections {
		root.AddGroup(&cobra.Group{ID: section.title, Title: section.title + ":"})
		for _, command := range section.commands {
			command.GroupID = section.title
			root.AddCommand(command)
		}
	}
	last := sections[len(sections)-1].title
	root.SetHelpCommandGroupID(last)
	root.SetCompletionCommandGroupID(last)
}
