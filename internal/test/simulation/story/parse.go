package story

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const blanks = " \t\r"

// Parse reads the text of a story. The seed line is optional, and so is the wait of each step.
func Parse(text string) (Story, error) {
	var story Story
	for i, line := range strings.Split(text, "\n") {
		if err := story.addLine(line); err != nil {
			return Story{}, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	if len(story.Steps) == 0 {
		return Story{}, errors.New("the story has no steps")
	}
	return story, nil
}

func (s *Story) addLine(line string) error {
	words, err := splitWords(line)
	if err != nil || len(words) == 0 {
		return err
	}
	if words[0] == "seed" {
		return s.setSeed(words[1:])
	}
	step, err := parseStep(words)
	if err != nil {
		return err
	}
	s.Steps = append(s.Steps, step)
	return nil
}

func (s *Story) setSeed(words []string) error {
	if len(s.Steps) > 0 {
		return errors.New("the seed must come before the first step")
	}
	text := strings.Join(words, " ")
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return fmt.Errorf("invalid seed %q: use a whole number that is not negative", text)
	}
	s.Seed = seed
	return nil
}

func parseStep(words []string) (Step, error) {
	var step Step
	if strings.HasPrefix(words[0], "+") {
		wait, err := time.ParseDuration(words[0])
		if err != nil {
			return Step{}, fmt.Errorf("invalid wait %q: use a duration such as +2.5s", words[0])
		}
		step.Wait = wait
		words = words[1:]
	}
	if last := len(words) - 1; last >= 0 && words[last] == "&" {
		step.Background = true
		words = words[:last]
	}
	if len(words) == 0 || strings.ContainsAny(words[0], "=&") {
		return Step{}, errors.New("the step has no action")
	}
	step.Action = words[0]
	for _, word := range words[1:] {
		key, value, found := strings.Cut(word, "=")
		if !found || key == "" {
			return Step{}, fmt.Errorf("invalid argument %q: use key=value", word)
		}
		if step.Args.Has(key) {
			return Step{}, fmt.Errorf("the argument %s is given twice", key)
		}
		step.Args = step.Args.With(key, value)
	}
	return step, nil
}

// splitWords splits a line at blanks, drops its comment, and unquotes values.
func splitWords(line string) ([]string, error) {
	var words []string
	for {
		line = strings.TrimLeft(line, blanks)
		if line == "" || line[0] == '#' {
			return words, nil
		}
		word, rest, err := cutWord(line)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
		line = rest
	}
}

func cutWord(line string) (word, rest string, err error) {
	end := strings.IndexAny(line, blanks+`#"`)
	if end < 0 {
		return line, "", nil
	}
	word, rest = line[:end], line[end:]
	if rest[0] != '"' {
		return word, rest, nil
	}
	if _, value, found := strings.Cut(word, "="); !found || value != "" {
		return "", "", fmt.Errorf("unexpected quote after %q: only a whole value can be quoted", word)
	}
	quoted, err := strconv.QuotedPrefix(rest)
	if err != nil {
		return "", "", fmt.Errorf("invalid quoted value %s%s: check the closing quote and the backslashes", word, rest)
	}
	rest = rest[len(quoted):]
	if rest != "" && !strings.ContainsAny(rest[:1], blanks+"#") {
		return "", "", fmt.Errorf("missing space after %s%s", word, quoted)
	}
	value, err := strconv.Unquote(quoted)
	return word + value, rest, err
}
