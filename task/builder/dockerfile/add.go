package dockerfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// remoteSource matches URLs and git's short SSH syntax (user@host:path).
var remoteSource = lazyregexp.New(`^([a-zA-Z0-9]+://|[\w.-]+@[\w.-]+:)`)

// special lists the characters that the Docker engine interprets in a Dockerfile word.
const special = `$\'"`

// rewriteAdd returns an ADD instruction in which the variables in the sources are expanded and each URL is
// replaced with a URL of the download relay. A git repository is copied from an image instead.
func rewriteAdd(ctx context.Context, n *parser.Node, v variables, node Node) (string, error) {
	words := arguments(n)
	if len(words) < 2 {
		return "", errors.New("ADD needs a source and a destination")
	}
	sources := words[:len(words)-1]
	if len(n.Heredocs) > 0 {
		if !arePlainFiles(slices.DeleteFunc(sources, isHeredoc)) {
			return "", uncheckableFeatureError("ADD with a here-document and a URL or variable", "use two instructions")
		}
		return withHeredocs(n), nil
	}
	for i, word := range sources {
		source, err := v.expand(word)
		if repository, ok := parseRepository(source); ok && err == nil && len(sources) == 1 {
			return copyRepository(ctx, repository, n.Flags, words[1], v, node)
		}
		if err == nil && remoteSource().MatchString(source) {
			source, err = relayed(source, node.Relay)
		}
		if err != nil {
			return "", err
		}
		sources[i] = quote(source)
	}
	return formatInstruction("ADD", n.Flags, words)
}

func formatInstruction(name string, flags, words []string) (string, error) {
	line := []string{name}
	for _, flag := range flags {
		line = append(line, escapeFlag(flag))
	}
	list, err := json.Marshal(words)
	return strings.Join(append(line, string(list)), " "), err
}

// escapeFlag converts a parsed Dockerfile flag back to its source text. The parser reads flags byte by byte
// and turns each byte into a rune, so each rune is converted back to one byte.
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
	// Other git URLs are refused because the engine would run git, which follows redirects and fetches submodules
	// from unchecked addresses.
	if !isWeb || strings.HasSuffix(u.Path, ".git") {
		return "", uncheckableFeatureError("this form of ADD for a git repository", "write ADD https://HOST/PATH.git#REF:DIR DESTINATION, use RUN git clone")
	}
	return relay(source)
}

// quote quotes an already expanded Dockerfile word, so that the engine does not expand it again.
func quote(word string) string {
	if !strings.ContainsAny(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
}

func isHeredoc(word string) bool { return strings.HasPrefix(word, "<<") }

// arePlainFiles reports whether all sources of an ADD instruction are certain to be files in the build
// context, regardless of the values of variables.
func arePlainFiles(sources []string) bool {
	return !slices.ContainsFunc(sources, func(s string) bool { return strings.ContainsAny(s, special) || remoteSource().MatchString(s) })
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

// checkTrigger rejects an ONBUILD instruction that could fetch a URL or an image. Such an instruction cannot
// be rewritten, because the engine runs it exactly as it is stored in the image.
func checkTrigger(n *parser.Node) error {
	words := arguments(n)
	mayDownload := keyword(n) == command.Add && len(words) > 0 && !arePlainFiles(words[:len(words)-1])
	if mayDownload || len(fromsOf(n)) > 0 {
		return uncheckableFeatureError(fmt.Sprintf("ONBUILD %.200s", n.Original), "write the instruction into the stage that needs it")
	}
	return checkUnambiguous(n)
}
