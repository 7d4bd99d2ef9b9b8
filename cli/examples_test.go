package cli

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/mattn/go-shellwords"
	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// eachSpec visits the runnable commands that are not hidden.
func eachSpec(t *testing.T, visit func(path string, spec command.Spec)) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	eachCommand(s.commands(), func(path string, c *cli.Command) {
		if spec, runs := s.leaves[c]; runs {
			visit(path, spec)
		}
	})
}

// TestExamples requires that every command has an example, and that the command line accepts each example.
func TestExamples(t *testing.T) {
	eachSpec(t, func(path string, spec command.Spec) {
		if len(spec.Examples) == 0 {
			t.Errorf("shoal %s has no Examples", path)
		}
		for _, e := range spec.Examples {
			if e.Purpose == "" || e.Purpose != format.Title(e.Purpose) || strings.HasSuffix(e.Purpose, ".") {
				t.Errorf("%s: the purpose %q must start with a capital letter and have no period", e.Command, e.Purpose)
			}
			used, err := parseExample(t, e.Command)
			if err != nil {
				t.Errorf("%s: %v", e.Command, err)
			} else if !slices.ContainsFunc(used, func(u command.Spec) bool { return u.Name == spec.Name && u.Usage == spec.Usage }) {
				t.Errorf("%s: does not run shoal %s", e.Command, path)
			}
			if joined := strings.ReplaceAll(strings.Join(breakCommand(e.Command, 40), "\n"), "\\\n    ", ""); joined != e.Command {
				t.Errorf("%s: breaking the line changes it to %s", e.Command, joined)
			}
		}
	})
}

func TestFirstSteps(t *testing.T) {
	for _, step := range firstSteps {
		if _, err := parseExample(t, step.Command); err != nil {
			t.Errorf("%s: %v", step.Command, err)
		}
	}
}

func TestWrongExamplesAreFound(t *testing.T) {
	for line, want := range map[string]string{
		"shoal service lst":                       "unknown command",
		"shoal --nope service ls":                 "unknown flag",
		"cat x | shoal secret create --nope a -":  "unknown flag",
		"shoal service update --replicas two web": "whole number",
		"shoal service rm > out":                  "requires at least 1 argument",
		"shoal service rm 'web":                   "invalid command line",
	} {
		if _, err := parseExample(t, line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestBreakCommand(t *testing.T) {
	got := breakCommand(`shoal x --schedule '30 3 * * *' -d --name web sh -c "a \" b c d e f g h"`, 24)
	want := []string{`shoal x \`, `    --schedule '30 3 * * *' \`, `    -d --name web sh \`, `    -c \`, `    "a \" b c d e f g h"`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestListsHaveNoTrunc checks that the flag exists to which a fitted table refers.
func TestListsHaveNoTrunc(t *testing.T) {
	onlyWithFormat := []string{"doctor", "hook create", "hook rotate"}
	eachSpec(t, func(path string, spec command.Spec) {
		f := spec.Flags.Lookup("format")
		if f != nil && f.Usage == format.Usage && spec.Flags.Lookup("no-trunc") == nil && !slices.Contains(onlyWithFormat, path) {
			t.Errorf("shoal %s needs command.NoTruncFlag, and must print its list with CLI.PrintTable", path)
		}
	})
}

// parseExample parses the calls of shoal in a shell command, and returns their commands. It runs nothing.
func parseExample(t *testing.T, line string) (used []command.Spec, err error) {
	for {
		shell := shellwords.NewParser()
		words, err := shell.Parse(line)
		if err != nil {
			return nil, err
		}
		if len(words) > 0 && words[0] == "shoal" {
			spec, err := parseCall(t, words[1:])
			if err != nil {
				return nil, err
			}
			used = append(used, spec)
		}
		if shell.Position < 0 {
			return used, nil
		}
		line = string([]rune(line)[shell.Position+1:]) // The parser has stopped at a pipe or a redirection.
	}
}

func parseCall(t *testing.T, args []string) (command.Spec, error) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	args, err := parseFlags(s.Global, args, false)
	if err != nil {
		return command.Spec{}, err
	}
	c, rest, err := s.find(s.commands(), args)
	if err != nil {
		return command.Spec{}, err
	}
	spec, runs := s.leaves[c]
	if !runs {
		return spec, fmt.Errorf("unknown command %q", args)
	}
	if args, err = parseFlags(spec.Flags, rest, !spec.Verbatim); err != nil {
		return spec, err
	}
	if wrong := spec.Arity.Check(len(args)); wrong != "" {
		return spec, errors.New(wrong)
	}
	return spec, nil
}

// parseFlags parses flags with their values, and returns the arguments.
func parseFlags(set flags.Set, args []string, interspersed bool) ([]string, error) {
	line, err := set.Parse(args, interspersed)
	values := flag.NewFlagSet("", flag.ContinueOnError)
	values.SetOutput(io.Discard)
	for _, f := range set {
		err = errors.Join(err, f.Apply(values))
	}
	return line.Args, errors.Join(err, values.Parse(line.Flags))
}
