package dockerfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

// remoteSource matches URLs, and git's short form for SSH.
var remoteSource = regexp.MustCompile(`^([a-zA-Z0-9]+://|[\w.-]+@[\w.-]+:)`)

// special are the characters that an engine interprets in a word.
const special = `$\'"`

// rewriteAdd returns an ADD instruction with literal sources, in which each URL is that of the relay.
func rewriteAdd(n *parser.Node, v variables, relay func(string) (string, error)) (string, error) {
	words := arguments(n)
	if len(words) < 2 {
		return "", errors.New("ADD needs a source and a destination")
	}
	sources := words[:len(words)-1]
	if len(n.Heredocs) > 0 {
		if !arePlainFiles(slices.DeleteFunc(sources, isHeredoc)) {
			return "", unchecked("ADD with a here-document and a URL or variable", "use two instructions")
		}
		return withHeredocs(n), nil
	}
	for i, word := range sources {
		source, err := v.expand(word)
		if err == nil && remoteSource.MatchString(source) {
			source, err = relayed(source, relay)
		}
		if err != nil {
			return "", err
		}
		sources[i] = quote(source)
	}
	line := []string{"ADD"}
	for _, flag := range n.Flags {
		line = append(line, escapeFlag(flag))
	}
	list, err := json.Marshal(words)
	return strings.Join(append(line, string(list)), " "), err
}

// escapeFlag undoes what the parser has done to a flag. It reads flags byte by byte, and makes a rune of each byte.
func escapeFlag(flag string) string {
	var text []byte
	for _, r := range flag {
		if unicode.IsSpace(r) || strings.ContainsRune(`\'"`, r) {
			text = append(text, '\\')
		}
		text = append(text, byte(r))
	}
	return string(text)
}

func relayed(source string, relay func(string) (string, error)) (string, error) {
	u, err := url.Parse(source)
	isWeb := strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://")
	if isWeb && err != nil {
		return "", fmt.Errorf("ADD: %w", err)
	}
	// The engine runs git, which follows redirects and fetches submodules.
	if !isWeb || strings.HasSuffix(u.Path, ".git") {
		return "", unchecked("ADD of a git repository", "add the URL of an archive, use RUN git clone")
	}
	return relay(source)
}

// quote keeps an engine from expanding a word again.
func quote(word string) string {
	if !strings.ContainsAny(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
}

func isHeredoc(word string) bool { return strings.HasPrefix(word, "<<") }

// arePlainFiles reports whether sources are files of the context, whatever the variables are.
func arePlainFiles(sources []string) bool {
	return !slices.ContainsFunc(sources, func(s string) bool { return strings.ContainsAny(s, special) || remoteSource.MatchString(s) })
}

// parseTrigger parses and checks an ONBUILD instruction of a base image.
func parseTrigger(text string) (*parser.Node, error) {
	parsed, err := parser.Parse(strings.NewReader(text))
	if err != nil || len(parsed.AST.Children) != 1 || parsed.AST.Children[0].StartLine != 1 {
		return nil, fmt.Errorf("%.200q is not a valid ONBUILD instruction", text)
	}
	n := parsed.AST.Children[0]
	if n.EndLine > 1 && len(n.Heredocs) == 0 {
		return nil, fmt.Errorf("the ONBUILD instruction %.200q has more than one line", text)
	}
	return n, checkTrigger(n)
}

// checkTrigger refuses an ONBUILD instruction that could fetch something: the engine runs it as it is in the image.
func checkTrigger(n *parser.Node) error {
	words := arguments(n)
	mayDownload := keyword(n) == command.Add && len(words) > 0 && !arePlainFiles(words[:len(words)-1])
	if mayDownload || len(fromsOf(n)) > 0 {
		return unchecked(fmt.Sprintf("ONBUILD %.200s", n.Original), "write the instruction into the stage that needs it")
	}
	return checkUnambiguous(n)
}
