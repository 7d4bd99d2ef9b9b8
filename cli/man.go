package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
)

func (s *invocation) manCommand() command.Spec {
	return command.Spec{
		Name: "man", Args: "DIRECTORY", Usage: "Generate the man pages for all commands", Arity: command.One,
		Run:      func(_ context.Context, _ *command.CLI, in command.Input) error { return s.writeManual(in.Args[0]) },
		Examples: manExamples,
	}
}

// writeManual writes a man page for each command, such as shoal-service-create.1.
func (s *invocation) writeManual(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var failed error
	eachCommand(s.commands(), func(_ string, c *cli.Command) {
		if failed == nil {
			failed = os.WriteFile(filepath.Join(dir, pageName(c)+".1"), []byte(s.manual(c)), 0o644)
		}
	})
	return failed
}

// manualExampleWidth is the room for an indented example on a page of 80 columns.
const manualExampleWidth = 67

// shellCharacters escapes the characters that roff would replace with typographic ones, which a shell does not understand.
var shellCharacters = strings.NewReplacer("'", `\(aq`, "~", `\(ti`, "^", `\(ha`, "`", `\(ga`)

func pageName(c *cli.Command) string { return strings.ReplaceAll(c.HelpName, " ", "-") }

func (s *invocation) manual(c *cli.Command) string {
	var b strings.Builder
	day, _, _ := strings.Cut(s.Build.Time, "T")
	fmt.Fprintf(&b, ".TH \"%s\" 1 \"%s\" \"shoal %s\"\n", strings.ToUpper(pageName(c)), day, s.Build.Version)
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(pageName(c)), roff(c.Usage))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n%s\n", roff(synopsis(c)))
	set, heading := s.flagsOf(c), "OPTIONS"
	if c.Name == "shoal" {
		heading = "GLOBAL OPTIONS"
	}
	if len(set) > 0 {
		fmt.Fprintf(&b, ".SH %s\n", heading)
		for _, f := range listed(set) {
			fmt.Fprintf(&b, ".TP\n%s\n%s\n", manualFlag(f), roff(f.Usage))
			if f.Default != "" {
				fmt.Fprintf(&b, "(default %s)\n", roff(f.Default))
			}
		}
	}
	for i, e := range s.leaves[c].Examples {
		if i == 0 {
			b.WriteString(".SH EXAMPLES\n")
		}
		fmt.Fprintf(&b, ".PP\n%s:\n.RS 4\n.nf\n", roff(e.Purpose))
		for _, line := range breakCommand(e.Command, manualExampleWidth) {
			b.WriteString(shellCharacters.Replace(roff(line)) + "\n")
		}
		b.WriteString(".fi\n.RE\n")
	}
	for _, section := range commandSections(c) {
		fmt.Fprintf(&b, ".SH %s\n", strings.ToUpper(section.heading))
		for _, sub := range section.commands {
			fmt.Fprintf(&b, ".TP\n\\fB%s\\fR(1)\n%s\n", roff(pageName(sub)), roff(sub.Usage))
		}
	}
	if parent, _, ok := cutLastWord(c.HelpName); ok {
		fmt.Fprintf(&b, ".SH SEE ALSO\n\\fB%s\\fR(1)\n", roff(strings.ReplaceAll(parent, " ", "-")))
	}
	return b.String()
}

func manualFlag(f *flags.Flag) string {
	text := `\fB` + roff("--"+f.Long) + `\fR`
	if f.Short != "" {
		text = `\fB` + roff("-"+f.Short) + `\fR, ` + text
	}
	if f.Type != "" {
		text += ` \fI` + roff(f.Type) + `\fR`
	}
	return text
}

func cutLastWord(s string) (before, last string, ok bool) {
	i := strings.LastIndexByte(s, ' ')
	if i < 0 {
		return "", s, false
	}
	return s[:i], s[i+1:], true
}

// roff escapes text for a man page. An unescaped dash would be rendered as a typographic hyphen, which breaks
// copy and paste, and a line that starts with a dot would be read as a roff request.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n.br\n")
}
