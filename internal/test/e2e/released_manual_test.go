package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// The tests in this file check that scripts which follow the manual of the last release keep working.

const commandReference = "docs/reference/commands.md"

// manualCommand is a section of the command reference.
type manualCommand struct {
	names    []string // names has the aliases and the flags.
	examples []string
}

var (
	commandHeading = regexp.MustCompile(`^#+ shoal (.+)`)
	optionRow      = regexp.MustCompile("^\\| `(?:(-\\w), )?(--[\\w-]+)")
)

// parseCommandReference returns the sections by command, such as "service ls". The global flags are under "".
func parseCommandReference(page string) map[string]*manualCommand {
	current := &manualCommand{}
	commands := map[string]*manualCommand{"": current}
	var previous string
	for line := range strings.SplitSeq(page, "\n") {
		if heading := commandHeading.FindStringSubmatch(line); heading != nil {
			current = &manualCommand{}
			commands[heading[1]] = current
		} else if line == "## Common options" {
			current = &manualCommand{} // Each command lists these options again.
		} else if option := optionRow.FindStringSubmatch(line); option != nil {
			current.names = append(current.names, strings.Fields(option[1]+" "+option[2])...)
		} else if strings.HasPrefix(line, "From [") {
			_, shared, _ := strings.Cut(line, "): ")
			current.names = append(current.names, strings.Split(strings.ReplaceAll(shared, "`", ""), ", ")...)
		} else if aliases, ok := strings.CutPrefix(line, "Aliases: "); ok {
			current.names = append(current.names, strings.Split(aliases, ", ")...)
		} else if strings.HasPrefix(previous, "    # ") {
			current.examples = append(current.examples, strings.TrimSpace(line))
		}
		previous = line
	}
	return commands
}

func releasedCommands(t *testing.T) map[string]*manualCommand {
	page, err := exec.Command("git", "-C", checkout(t), "show", released+":"+commandReference).Output()
	testenv.Need(t, testenv.Available("git and a full clone with release "+released, err))
	commands := parseCommandReference(string(page))
	if ls := commands["service ls"]; ls == nil || !slices.Contains(ls.names, "-q") || len(ls.examples) == 0 {
		t.Fatalf("the layout of %s has changed: service ls is %+v", commandReference, ls)
	}
	return commands
}

func TestReleasedCommandsAndFlagsExist(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(checkout(t), commandReference))
	if err != nil {
		t.Fatal(err)
	}
	now := parseCommandReference(string(page))
	for command, before := range releasedCommands(t) {
		if now[command] == nil {
			t.Errorf("shoal %s is gone", command)
			continue
		}
		for _, name := range before.names {
			if !slices.Contains(now[command].names, name) {
				t.Errorf("shoal %s has lost %s", command, name)
			}
		}
	}
}

// replayStep is a shell command that both versions run.
type replayStep struct {
	script string
	fails  bool
}

// exampleValues replaces what the examples name by what a test host has.
var exampleValues = strings.NewReplacer(
	" nginx\n", " "+testbed.WebV1, " redis\n", " "+testbed.WebV1, " acme/backup", " --entrypoint true "+testbed.WebV1,
	" acme/web:v2", " "+testbed.WebV2, "app.example.com", "app.test", "/mnt/backups", `"$PWD/backups"`,
	"node2", `"$(hostname)"`, "worker1", `"$(hostname)"`, "\n", "",
)

// replaySteps expands testdata/released/replay.txt, whose header describes the format.
func replaySteps(t *testing.T, commands map[string]*manualCommand) (steps []replayStep) {
	plan, err := os.ReadFile("testdata/released/replay.txt")
	if err != nil {
		t.Fatal(err)
	}
	covered := map[string]bool{"": true}
	for line := range strings.Lines(string(plan)) {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if verb == "" || verb == "#" {
			continue
		}
		if verb == "$" {
			steps = append(steps, replayStep{script: rest})
			continue
		}
		for entry := range strings.SplitSeq(rest, ", ") {
			name, part, _ := strings.Cut(entry, ": ")
			covered[name] = true
			if commands[name] == nil {
				t.Fatalf("the manual has no command %q", name)
			}
			if verb != "skip" {
				steps = append(steps, exampleSteps(t, commands[name], verb, part)...)
			}
		}
	}
	for name, command := range commands {
		if len(command.examples) > 0 && !covered[name] {
			t.Errorf("replay.txt neither runs nor skips shoal %s", name)
		}
	}
	return steps
}

func exampleSteps(t *testing.T, command *manualCommand, verb, part string) (steps []replayStep) {
	for _, example := range command.examples {
		if !regexp.MustCompile(part).MatchString(example) {
			continue
		}
		script := exampleValues.Replace(example + "\n")
		steps = append(steps, replayStep{script: script, fails: verb == "fail"})
		hasFormat := strings.Contains(script, "{{")
		if verb == "read" && slices.Contains(command.names, "--format") && !hasFormat {
			steps = append(steps, replayStep{script: strings.Replace(script, " --pretty", "", 1) + " --format json"})
		}
	}
	if len(steps) == 0 {
		t.Fatalf("none of the examples %q matches %q", command.examples, part)
	}
	return steps
}

// TestReleasedManual runs the examples in the last release's command reference on a cluster of that release and on
// one of this version. Exit codes must be equal, columns must keep their places, and JSON fields their types.
func TestReleasedManual(t *testing.T) {
	testenv.Need(t, testenv.Request)
	t.Parallel()
	steps := replaySteps(t, releasedCommands(t))
	var results [2][]testbed.Result
	var both sync.WaitGroup
	for i, binary := range []string{buildReleased(t), testbed.Binary(t)} {
		host := swarmOf(t, 1, 0, testbed.WithBinary(binary)).Host(0)
		dir := filepath.Join(t.TempDir(), "blog")
		if err := os.CopyFS(dir, os.DirFS("testdata/released/project")); err != nil {
			t.Fatal(err)
		}
		prelude := fmt.Sprintf(`cd %q; export HOME="$PWD/.." SHOAL_BACKUP_PASSPHRASE=only-for-this-test; shoal() { timeout 120 %q "$@"; }; `, dir, binary)
		both.Go(func() {
			for _, step := range steps {
				results[i] = append(results[i], host.Run(t.Context(), "sh", "-c", prelude+step.script))
			}
		})
	}
	both.Wait()
	for i, step := range steps {
		before, now := results[0][i], results[1][i]
		if (before.Code != 0) != step.fails {
			t.Errorf("%s: replay.txt does not expect exit code %d of the release: %s", step.script, before.Code, before.Stderr)
		} else if now.Code != before.Code {
			t.Errorf("%s: exit code %d has become %d: %s", step.script, before.Code, now.Code, now.Stderr)
		} else if lost := lostOutput(before.Stdout, now.Stdout); len(lost) > 0 {
			t.Errorf("%s: the output has lost %q\nbefore:\n%s\nnow:\n%s", step.script, lost, before.Stdout, now.Stdout)
		}
	}
	t.Logf("compared %d commands", len(steps))
}

// lostOutput lists the columns and JSON fields that only the earlier output has.
func lostOutput(before, now string) []string {
	kept := outputShape(now)
	return slices.DeleteFunc(outputShape(before), func(part string) bool { return slices.Contains(kept, part) })
}

var (
	tableHeader = regexp.MustCompile(`(?m)^[A-Z]{2}[A-Z /%()-]*$`)
	columnGap   = regexp.MustCompile(` {2,}`)
	idOrAddress = regexp.MustCompile(`[a-z0-9]{25,}|\d+(\.\d+){3}`)
)

func outputShape(output string) (shape []string) {
	for _, header := range tableHeader.FindAllString(output, -1) {
		for i, column := range columnGap.Split(strings.TrimSpace(header), -1) {
			shape = append(shape, fmt.Sprintf("column %d: %s", i+1, column))
		}
	}
	var value any
	for decoder := json.NewDecoder(strings.NewReader(output)); decoder.Decode(&value) == nil; {
		if _, isNumber := value.(float64); isNumber {
			break // An ID that starts with a digit is not JSON.
		}
		shape = appendFields(shape, "", value)
	}
	slices.Sort(shape)
	return slices.Compact(shape)
}

func appendFields(shape []string, path string, value any) []string {
	switch value := value.(type) {
	case nil:
		return append(shape, path)
	case map[string]any:
		for key, field := range value {
			shape = appendFields(shape, path+"."+idOrAddress.ReplaceAllString(key, "ID"), field)
		}
	case []any:
		for _, element := range value {
			shape = appendFields(shape, path+"[]", element)
		}
	}
	return append(shape, path, fmt.Sprintf("%s: %T", path, value))
}

func TestLostOutput(t *testing.T) {
	for _, c := range []struct {
		before, now string
		isBreak     bool
	}{
		{"NAME   ERROR\na   b", "NAME   ERROR   CREATED BY", false},
		{"NAME   ERROR\na   b", "NAME   CREATED BY   ERROR", true},
		{`[{"A":{"B":1}}]`, `[{"A":{"B":2,"C":3}}]`, false},
		{`[{"A":{"B":1}}]`, `[{"A":{"B":"1"}}]`, true},
		{`{"A":1} {"B":null}`, `{"A":1}`, true},
	} {
		if lost := lostOutput(c.before, c.now); (len(lost) > 0) != c.isBreak {
			t.Errorf("from %q to %q: lost %q", c.before, c.now, lost)
		}
	}
}
