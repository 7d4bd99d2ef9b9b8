package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

// TestDocumentedCommands requires that the commands and flags in the manual and the example stacks exist.
// It does not check values and arguments, because they are often placeholders.
func TestDocumentedCommands(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	count := 0
	for _, path := range documentationFiles(t) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range documentedCalls(string(text), filepath.Ext(path) == ".md") {
			count++
			if err := checkNames(s, root, call); err != nil {
				t.Errorf("%s: shoal %s: %v", path, strings.Join(call, " "), err)
			}
		}
	}
	if count == 0 {
		t.Error("the documentation has no commands")
	}
	t.Logf("checked %d commands", count)
}

func TestWrongDocumentedCommandsAreFound(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	for page, want := range map[string]int{
		"    shoal service lst":                         1,
		"```sh\nshoal up \\\n  --nope\n```":             1,
		"```\nh1$ sudo A=b shoal --nope ps\n```":        1,
		"```yaml\n- run: shoal nope\n```":               1,
		"    cat x | shoal nope && shoal ps -Z":         2,
		"    shoal volume rm $(shoal volume ls --nope)": 1,
		"    shoal logs --grep 'a | b' --nope":          1,
		"Run `shoal service --nope`.":                   1,
		"Run `shoal service` or `shoal logs --grep`.":   0,
		"```\n```\nshoal runs containers.":              0,
		"    $ sh install.sh\n    shoal is installed":   0,
		"    shoal ps | grep --color x # shoal lists":   0,
		"    shoal exec web ls --all":                   0,
	} {
		got := 0
		for _, call := range documentedCalls(page, true) {
			if checkNames(s, root, call) != nil {
				got++
			}
		}
		if got != want {
			t.Errorf("%q has %d wrong commands, want %d", page, got, want)
		}
	}
}

func documentationFiles(t *testing.T) []string {
	files := []string{"../README.md", "../CHANGELOG.md", "../SECURITY.md"}
	for _, pattern := range []string{"../docs/*", "../examples/*"} {
		entries, err := filepath.Glob(pattern)
		if err != nil || len(entries) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, entry := range entries {
			err := filepath.WalkDir(entry, func(path string, _ fs.DirEntry, err error) error {
				if slices.Contains([]string{".md", ".yaml", ".yml", ".sh"}, filepath.Ext(path)) {
					files = append(files, path)
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return files
}

var (
	// markdownCode matches a fenced block, an indented block or a code span.
	markdownCode = regexp.MustCompile("(?s:```.*?```)|(?m:^    [^`\n]*$\n?)+|`[^`\n]+`")
	// fileCode matches the code in YAML and shell files: a line, an indented line of a comment, or a code span.
	fileCode = regexp.MustCompile("(?m)^ *[^# \n].*|#  .*|`[^`\n]+`")
	// promptLine matches a line of a terminal session that the user types, such as "h1$ ls".
	promptLine = regexp.MustCompile(`(?m)^ *[\w@:~-]*\$ .*`)
	// callStart matches "shoal" where a shell or a CI job expects the name of a program.
	callStart = regexp.MustCompile(`(?m)(?:^|[$|] |&& |\$\(|(?:run|script): |^ *- )(?: |sudo |ssh \S+ |\w+=\S* )*shoal +`)
	// callWord matches the next argument. It does not match a comment, a shell operator or a line break.
	callWord = regexp.MustCompile(`^ *((?:'[^']*'|"(?:\\.|[^"])*"|\$\([^)]*\)|\b#|[^\s#|;&<>()])+)`)
	// commandName matches what could be a command, as opposed to a placeholder or a version number.
	commandName = regexp.MustCompile(`^[a-z]`)
)

// documentedCalls returns the arguments of each call of shoal in the code of a file.
func documentedCalls(text string, isMarkdown bool) [][]string {
	pattern := fileCode
	if isMarkdown {
		pattern = markdownCode
	}
	var calls [][]string
	for _, code := range pattern.FindAllString(strings.ReplaceAll(text, "\\\n", " "), -1) {
		code = strings.Trim(code, "`#")
		if typed := promptLine.FindAllString(code, -1); typed != nil {
			code = strings.Join(typed, "\n") // The other lines are output.
		}
		for _, start := range callStart.FindAllStringIndex(code, -1) {
			calls = append(calls, callArguments(code[start[1]:]))
		}
	}
	return calls
}

func callArguments(code string) []string {
	var args []string
	for {
		word := callWord.FindStringSubmatch(code)
		if word == nil {
			return args
		}
		args = append(args, strings.Trim(word[1], "[]")) // A synopsis has optional flags in brackets.
		code = code[len(word[0]):]
	}
}

// checkNames returns an error if the arguments name an unknown command or flag.
func checkNames(s *invocation, root *cli.Command, args []string) error {
	// The placeholder allows a text to name a flag without its value.
	line, err := s.Global.Parse(append(slices.Clone(args), "VALUE"), false)
	if err != nil {
		return err
	}
	c, rest, err := s.find(root, line.Args)
	if err != nil || s.leaves[c].AnyFlags {
		return err
	}
	spec, runs := s.leaves[c]
	if !runs && len(rest) > 0 && rest[0] != "help" && commandName.MatchString(rest[0]) {
		return fmt.Errorf("unknown command %q", rest[0])
	}
	_, err = spec.Flags.Parse(rest, runs && !spec.Verbatim)
	return err
}
