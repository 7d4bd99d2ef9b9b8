package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func synopsis(c *cli.Command) string {
	text := c.HelpName
	switch {
	case c.Name == "shoal":
		text += " [OPTIONS] COMMAND"
	case len(c.Subcommands) > 0 && c.ArgsUsage == "":
		text += " COMMAND"
	case len(c.Flags) > 0:
		text += " [OPTIONS]"
	}
	if c.ArgsUsage != "" {
		text += " " + c.ArgsUsage
	}
	return text
}

// help prints a command's usage, subcommands and flags.
func (s *invocation) help(c *cli.Command) error {
	width := cmp.Or(format.TerminalWidth(s.Out), 80)
	textWidth := cmp.Or(format.TerminalWidth(s.Out), math.MaxInt) // In a pipe, a description stays on one line for grep.
	w := bufio.NewWriter(s.Out)
	fmt.Fprintf(w, "Usage:  %s\n\n%s\n", synopsis(c), strings.Join(wrap(c.Usage, textWidth), "\n"))
	if len(c.Aliases) > 0 {
		parent := strings.TrimSuffix(c.HelpName, " "+c.Name)
		fmt.Fprintf(w, "\nAliases:\n  %s", c.HelpName)
		for _, alias := range c.Aliases {
			fmt.Fprintf(w, ", %s %s", parent, alias)
		}
		fmt.Fprintln(w)
	}
	if c.Name == "shoal" {
		writeFirstSteps(w, textWidth)
	}
	writeCommands(w, c, textWidth)
	set, heading := s.flagsOf(c), "Options"
	if c.Name == "shoal" {
		heading = "Global Options"
	}
	if len(set) > 0 {
		fmt.Fprintf(w, "\n%s:\n", heading)
		writeFlags(w, listed(set), width)
	}
	writeExamples(w, s.leaves[c].Examples, width)
	if len(c.Subcommands) > 0 {
		hint := fmt.Sprintf("Run '%s COMMAND --help' for more information on a command.", c.HelpName)
		fmt.Fprintf(w, "\n%s\n", strings.Join(wrap(hint, textWidth), "\n"))
	}
	return w.Flush()
}

// everydayCommands come first in the top-level help, in this order.
var everydayCommands = []string{
	"up", "down", "env", "compose", "ps", "logs", "exec", "run", "cp", "port-forward", "debug", "explain", "top", "ui", "doctor",
}

// firstSteps is the path from new servers to production, which the README and the tutorial follow, too.
var firstSteps = []command.Example{
	{Command: "shoal node add root@HOST", Purpose: "Set up a server over SSH"},
	{Command: "shoal up", Purpose: "Deploy the Compose project in this folder"},
	{Command: "shoal env set NAME=VALUE", Purpose: "Change a variable, and redeploy"},
	{Command: "shoal compose logs -f", Purpose: "Follow the project's logs"},
	{Command: "shoal stack rollback", Purpose: "Undo the last deployment"},
	{Command: "shoal backup save --all TARGET", Purpose: "Back up everything"},
}

func writeFirstSteps(w io.Writer, width int) {
	column, longest := 0, 0
	for _, step := range firstSteps {
		column = max(column, len(step.Command))
		longest = max(longest, len(step.Purpose))
	}
	fmt.Fprint(w, "\nGetting Started:\n")
	for _, step := range firstSteps {
		if column+longest+4 <= width {
			fmt.Fprintf(w, "  %-*s  %s\n", column, step.Command, step.Purpose)
		} else {
			fmt.Fprintf(w, "  %s\n    %s\n", step.Command, strings.Join(wrap(step.Purpose, width-4), "\n    "))
		}
	}
	const fromSwarm = "Coming from Docker Swarm? Use 'shoal stack deploy' and 'shoal service'."
	fmt.Fprintf(w, "\n%s\n", strings.Join(wrap(fromSwarm, width), "\n"))
}

// commandSection is a list of commands with a heading.
type commandSection struct {
	heading  string
	commands []*cli.Command
}

// commandSections groups the subcommands that are not hidden. Apart from the everyday commands, they are sorted by name.
func commandSections(c *cli.Command) []commandSection {
	var everyday, groups, others []*cli.Command
	for _, name := range everydayCommands {
		if sub := c.Command(name); sub != nil && c.Name == "shoal" {
			everyday = append(everyday, sub)
		}
	}
	byName := func(a, b *cli.Command) int { return strings.Compare(a.Name, b.Name) }
	for _, sub := range slices.SortedFunc(slices.Values(c.VisibleCommands()), byName) {
		switch {
		case slices.Contains(everyday, sub):
		case len(sub.Subcommands) > 0:
			groups = append(groups, sub)
		default:
			others = append(others, sub)
		}
	}
	all := []commandSection{{"Common Commands", everyday}, {"Management Commands", groups}, {"Commands", others}}
	return slices.DeleteFunc(all, func(s commandSection) bool { return len(s.commands) == 0 })
}

func writeCommands(w io.Writer, c *cli.Command, width int) {
	column := 10
	for _, sub := range c.VisibleCommands() {
		column = max(column, len(sub.Name))
	}
	indent := strings.Repeat(" ", column+4)
	for _, section := range commandSections(c) {
		fmt.Fprintf(w, "\n%s:\n", section.heading)
		for _, sub := range section.commands {
			fmt.Fprintf(w, "  %-*s  %s\n", column, sub.Name, strings.Join(wrap(sub.Usage, width-len(indent)), "\n"+indent))
		}
	}
}

func writeFlags(w io.Writer, set flags.Set, width int) {
	names := make([]string, len(set))
	column := 0
	for i, f := range set {
		short := "    "
		if f.Short != "" {
			short = "-" + f.Short + ", "
		}
		names[i] = strings.TrimRight("  "+short+"--"+f.Long+" "+f.Type, " ")
		column = max(column, len(names[i]))
	}
	column += 3
	narrow := width < 80 && width-column < 30 // Descriptions go below the names.
	for i, f := range set {
		usage := f.Usage
		if f.Default != "" {
			usage += " (default " + f.Default + ")"
		}
		if narrow {
			const indent = "          "
			fmt.Fprintf(w, "%s\n%s%s\n", names[i], indent, strings.Join(wrap(usage, width-len(indent)), "\n"+indent))
			continue
		}
		for n, line := range wrap(usage, max(width-column, 24)) {
			name := ""
			if n == 0 {
				name = names[i]
			}
			fmt.Fprintf(w, "%-*s%s\n", column, name, line)
		}
	}
}

// wrap breaks text at spaces into lines of at most width characters, and keeps existing line breaks.
func wrap(text string, width int) []string {
	var lines []string
	for _, paragraph := range strings.Split(text, "\n") {
		if len(paragraph) <= width {
			lines = append(lines, paragraph)
			continue
		}
		line := ""
		for i, word := range strings.Split(paragraph, " ") { // preserves repeated spaces, which are used for alignment
			switch {
			case i == 0:
				line = word
			case len(line)+1+len(word) > width:
				lines = append(lines, strings.TrimRight(line, " "))
				line = word
			default:
				line += " " + word
			}
		}
		lines = append(lines, line)
	}
	return lines
}
