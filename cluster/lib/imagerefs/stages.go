package imagerefs

import (
	"slices"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// use is a place where a Dockerfile names an image, an additional context or a stage.
type use struct {
	node *parser.Node
	name string // with its variables expanded
	flag string // the name as it is written in --from or --mount; "" in a FROM instruction
}

type stage struct {
	name     string
	uses     []use // the first is the FROM instruction
	isNeeded bool
}

const (
	// unknown stands for a value that only the engine knows, such as the platform. No image or stage has it in its name.
	unknown = "?"
	// maxValue limits the length of a variable, because a few lines that each double a value would exhaust the memory.
	maxValue = 1 << 10
)

// variables holds the arguments that are declared before the first stage. It implements shell.EnvGetter.
type variables map[string]string

func (v variables) Get(name string) (string, bool) {
	value, ok := v[name]
	return value, ok
}

// Keys is never needed to expand a word.
func (variables) Keys() []string { return nil }

func (v variables) expand(lex *shell.Lex, word string) string {
	// Nested replacements of the form ${NAME//OLD/NEW} grow exponentially.
	if len(word) > maxValue || strings.Count(word, "//") > 1 {
		return unknown
	}
	value, _, err := lex.ProcessWord(word, v)
	if err != nil || len(value) > maxValue {
		return unknown
	}
	return value
}

func (v variables) declare(lex *shell.Lex, n *parser.Node, args map[string]string) {
	for _, word := range arguments(n) {
		name, fallback, hasFallback := strings.Cut(word, "=")
		if value, ok := args[name]; ok {
			v[name] = value
		} else if hasFallback {
			v[name] = v.expand(lex, fallback)
		}
	}
}

func parseStages(dockerfile string, args map[string]string) (stages []*stage) {
	parsed, err := parser.Parse(strings.NewReader(dockerfile))
	if err != nil {
		return nil
	}
	lex, globals := shell.NewLex(parsed.EscapeToken), variables{}
	for _, suffix := range []string{"PLATFORM", "OS", "ARCH", "VARIANT"} {
		globals["BUILD"+suffix], globals["TARGET"+suffix] = unknown, unknown
	}
	for _, n := range parsed.AST.Children {
		switch keyword, words := strings.ToLower(n.Value), arguments(n); {
		case keyword == command.From && len(words) > 0:
			s := &stage{uses: []use{{node: n, name: globals.expand(lex, words[0])}}}
			if len(words) == 3 {
				s.name = words[2]
			}
			stages = append(stages, s)
		case len(stages) > 0:
			s := stages[len(stages)-1]
			for _, from := range fromFlags(n) {
				s.uses = append(s.uses, use{node: n, name: globals.expand(lex, from), flag: from})
			}
		case keyword == command.Arg:
			globals.declare(lex, n, args)
		}
	}
	return stages
}

func arguments(n *parser.Node) (words []string) {
	for word := n.Next; word != nil; word = word.Next {
		words = append(words, word.Value)
	}
	return words
}

// fromFlags returns the names in the --from and --mount flags of an instruction.
func fromFlags(n *parser.Node) (names []string) {
	for _, flag := range n.Flags {
		for option := range strings.SplitSeq(strings.TrimPrefix(strings.TrimPrefix(flag, "--"), "mount="), ",") {
			if key, name, _ := strings.Cut(option, "="); strings.EqualFold(key, "from") && name != "" {
				names = append(names, name)
			}
		}
	}
	return names
}

// neededUses returns the places where the stages that the target needs name an image or an additional context.
func neededUses(dockerfile string, o Options) []use {
	w := walker{stages: parseStages(dockerfile, o.Args)}
	for _, name := range o.Contexts {
		w.contexts = append(w.contexts, Key(name))
	}
	if o.Target == "" {
		w.visit(len(w.stages) - 1)
	} else {
		w.visit(named(w.stages, o.Target))
	}
	return w.uses
}

// walker collects the images of a stage and of the stages that it needs.
type walker struct {
	stages   []*stage
	contexts []string
	uses     []use
}

func (w *walker) visit(index int) {
	if index < 0 || index >= len(w.stages) || w.stages[index].isNeeded {
		return
	}
	w.stages[index].isNeeded = true
	for _, u := range w.stages[index].uses {
		visible := w.stages
		if u.flag == "" { // FROM can name only an earlier stage.
			visible = w.stages[:index]
		}
		number, notNumber := strconv.Atoi(u.name)
		switch other := named(visible, u.name); {
		case slices.Contains(w.contexts, Key(u.name)):
			w.uses = append(w.uses, u)
		case strings.Contains(u.name, unknown): // Any earlier stage may be meant, as in FROM build-${TARGETARCH}.
			for earlier := range index {
				w.visit(earlier)
			}
		case other >= 0:
			w.visit(other)
		case u.flag != "" && notNumber == nil:
			w.visit(number)
		case u.name != "scratch" && u.name != "":
			w.uses = append(w.uses, u)
		}
	}
}

// named returns the index of the stage with a name, or -1.
func named(stages []*stage, name string) int {
	return slices.IndexFunc(stages, func(s *stage) bool { return s.name != "" && strings.EqualFold(s.name, name) })
}
