package cli

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/test/generated"
)

var update = flag.Bool("update", false, "write docs/reference/commands.md")

// commonOptionUses is the number of commands from which an option is described before all commands.
const commonOptionUses = 10

// TestReference generates the command reference from the help texts, and compares it with the page.
func TestReference(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	page := referencePage{invocation: s, describedAt: map[optionRow]string{}}
	common := commonOptions(s)
	for _, row := range common {
		page.describedAt[row] = "[common options](#common-options)"
	}
	for _, c := range inHelpOrder(root) {
		page.writeCommand(c, "##")
	}
	for name, text := range map[string]string{
		"index":          commandTable(root),
		"global options": optionTable(optionRows(s.Global)),
		"common options": optionTable(common),
		"commands":       page.String(),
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

// referencePage describes each option once. Later commands with the same option link to that place.
type referencePage struct {
	strings.Builder
	*invocation
	describedAt map[optionRow]string // The values are Markdown links.
}

// writeCommand describes a command or a group of commands, below a heading of the given level.
func (p *referencePage) writeCommand(c *cli.Command, level string) {
	fmt.Fprintf(p, "\n%s %s\n\n%s.\n", level, c.HelpName, generated.Text(c.Usage))
	spec, runs := p.leaves[c]
	if !runs {
		p.writeGroup(c, level)
		return
	}
	fmt.Fprintf(p, "\nUsage: `%s`\n", synopsis(c))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(p, "\nAliases: `%s`\n", strings.Join(c.Aliases, "`, `"))
	}
	for _, e := range spec.Examples {
		fmt.Fprintf(p, "\n    # %s\n    %s\n", e.Purpose, strings.Join(breakCommand(e.Command, 100), "\n    "))
	}
	p.writeOptions(c, spec.Flags)
}

func (p *referencePage) writeGroup(c *cli.Command, level string) {
	var links []string
	for _, sub := range inHelpOrder(c) {
		links = append(links, commandLink(sub, sub.Name))
	}
	fmt.Fprintf(p, "\nCommands: %s\n", strings.Join(links, ", "))
	if set := p.groupFlags[c]; set != nil {
		fmt.Fprintf(p, "\nUsage: `%s`\n", synopsis(c))
		p.writeOptions(c, set)
	}
	for _, sub := range inHelpOrder(c) {
		p.writeCommand(sub, level+"#")
	}
}

func (p *referencePage) writeOptions(c *cli.Command, set flags.Set) {
	var own []optionRow
	var places []string
	shared := map[string][]string{}
	for _, row := range optionRows(set) {
		place, described := p.describedAt[row]
		if !described {
			p.describedAt[row] = commandLink(c, c.HelpName)
			own = append(own, row)
			continue
		}
		if shared[place] == nil {
			places = append(places, place)
		}
		shared[place] = append(shared[place], "`"+row.names+"`")
	}
	if len(own) > 0 {
		fmt.Fprintf(p, "\n%s", optionTable(own))
	}
	for _, place := range places {
		fmt.Fprintf(p, "\nFrom %s: %s\n", place, strings.Join(shared[place], ", "))
	}
}

func commandLink(c *cli.Command, text string) string {
	return fmt.Sprintf("[`%s`](#%s)", text, pageName(c))
}

func commandTable(parent *cli.Command) string {
	table := generated.Header("command", "description")
	for _, c := range inHelpOrder(parent) {
		table += generated.Row(commandLink(c, c.Name), generated.Text(c.Usage))
	}
	return table
}

// optionRow describes an option. Two commands share an option if their rows are equal.
type optionRow struct{ names, valueType, description string }

func optionRows(set flags.Set) []optionRow {
	var rows []optionRow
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
		rows = append(rows, optionRow{names: strings.TrimSpace(f.String()), valueType: f.Type, description: usage})
	}
	return rows
}

func commonOptions(s *invocation) []optionRow {
	uses := map[optionRow]int{}
	var common []optionRow
	for _, spec := range s.leaves {
		for _, row := range optionRows(spec.Flags) {
			uses[row]++
			if uses[row] == commonOptionUses {
				common = append(common, row)
			}
		}
	}
	slices.SortFunc(common, func(a, b optionRow) int {
		return cmp.Or(cmp.Compare(a.names, b.names), cmp.Compare(a.description, b.description))
	})
	return common
}

func optionTable(rows []optionRow) string {
	table := generated.Header("option", "description")
	for _, row := range rows {
		table += generated.Row("`"+strings.TrimSpace(row.names+" "+row.valueType)+"`", row.description)
	}
	return table
}
