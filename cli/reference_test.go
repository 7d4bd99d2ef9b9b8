package cli

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/test/generated"
)

var update = flag.Bool("update", false, "write docs/reference/commands.md")

// TestReference generates the command reference from the help texts, and compares it with the page.
func TestReference(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	var commands strings.Builder
	for _, c := range inHelpOrder(root) {
		writeReference(&commands, s, c, "##")
	}
	for name, text := range map[string]string{
		"index":          commandTable(root),
		"global options": flagTable(s.Global),
		"commands":       commands.String(),
	} {
		generated.Section{File: "../docs/reference/commands.md", Name: name, Package: "./cli"}.Check(t, text, *update)
	}
}

func inHelpOrder(parent *cli.Command) []*cli.Command {
	var all []*cli.Command
	for _, section := range commandSections(parent) {
		all = append(all, section.commands...)
	}
	return all
}

// writeReference describes a command or a group of commands, below a heading of the given level.
func writeReference(w io.Writer, s *invocation, c *cli.Command, level string) {
	fmt.Fprintf(w, "\n%s %s\n\n%s.\n", level, c.HelpName, generated.Text(c.Usage))
	spec, runs := s.leaves[c]
	if !runs {
		fmt.Fprintf(w, "\n%s", commandTable(c))
		if set := s.groupFlags[c]; set != nil {
			fmt.Fprintf(w, "\nUsage: `%s`\n\n%s", synopsis(c), flagTable(set))
		}
		for _, sub := range inHelpOrder(c) {
			writeReference(w, s, sub, level+"#")
		}
		return
	}
	fmt.Fprintf(w, "\nUsage: `%s`\n", synopsis(c))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases: `%s`\n", strings.Join(c.Aliases, "`, `"))
	}
	for _, e := range spec.Examples {
		fmt.Fprintf(w, "\n    # %s\n    %s\n", e.Purpose, strings.Join(breakCommand(e.Command, 100), "\n    "))
	}
	if len(listed(spec.Flags)) > 0 {
		fmt.Fprintf(w, "\n%s", flagTable(spec.Flags))
	}
}

func commandTable(parent *cli.Command) string {
	table := generated.Header("command", "description")
	for _, c := range inHelpOrder(parent) {
		table += generated.Row(fmt.Sprintf("[`%s`](#%s)", c.Name, pageName(c)), generated.Text(c.Usage))
	}
	return table
}

func flagTable(set flags.Set) string {
	table := generated.Header("option", "description")
	for _, f := range listed(set) {
		usage := generated.Text(f.Usage)
		switch {
		case f.Usage == format.Usage:
			usage = "Output format: `table` (default), `table TEMPLATE`, `json` or a Go template"
		case f.Usage == format.InspectUsage:
			usage = "Output format: `json` or a Go template"
		case f.Default != "":
			usage += " (default " + generated.Text(f.Default) + ")"
		}
		table += generated.Row("`"+strings.TrimSpace(f.String()+" "+f.Type)+"`", usage)
	}
	return table
}
