package dockerfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// maxExpanded limits the size of a Dockerfile word and of the variable values that it uses. Without a limit,
// a few lines that each double a variable would exhaust the daemon's memory.
const maxExpanded = 8 << 10

// replaceAll matches ${NAME//OLD/NEW}, whose result grows exponentially if it is nested.
var replaceAll = lazyregexp.New(`\$\{[^{}/:$]*//`)

// variables holds the ARG and ENV variables of a Dockerfile, keyed by name.
type variables map[string]variable

type variable struct {
	value string
	err   error // error from expanding the value; reported only if an image name or an ADD source uses the variable
}

func variablesOf(env []string) variables {
	v := variables{}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		v[name] = variable{value: value}
	}
	return v
}

// platformVariables returns the build arguments that BuildKit predefines. The build and target platforms are
// the same, because a node builds only for its own platform.
func platformVariables(r *api.BuildRequest) variables {
	system, arch := api.SplitPlatform(r.Platform)
	variant := ""
	if parts := strings.Split(r.Platform, "/"); len(parts) == 3 && parts[2] != "v8" {
		variant = parts[2]
	} else if arch == "arm" {
		variant = "v7"
	}
	values := map[string]string{"PLATFORM": strings.TrimSuffix(system+"/"+arch+"/"+variant, "/"), "OS": system, "ARCH": arch, "VARIANT": variant}
	v := variables{"TARGETSTAGE": {value: cmp.Or(r.Target, "default")}}
	for suffix, value := range values {
		for _, name := range []string{"BUILD" + suffix, "TARGET" + suffix} {
			v[name] = variable{value: cmp.Or(r.Args[name], value)}
		}
	}
	return v
}

// declare adds the variables that an ARG or ENV instruction defines to v. It ignores other instructions.
func (f *file) declare(v variables, n *parser.Node) {
	words := arguments(n)
	switch keyword(n) {
	case command.Arg:
		for _, word := range words {
			name, fallback, hasFallback := strings.Cut(word, "=")
			if value, ok := f.args[name]; ok {
				v[name] = variable{value: value}
			} else if hasFallback {
				v[name] = v.evaluate(fallback)
			} else if global, ok := f.globals[name]; ok {
				v[name] = global
			}
		}
	case command.Env:
		if len(n.Flags) > 0 {
			return // With --unset, the words are only names. The engine's own frontend refuses every flag.
		}
		// all values in one ENV instruction are expanded with the variables as they were before that instruction
		declared := variables{}
		for entry := range slices.Chunk(words, 3) {
			declared[v.evaluate(entry[0]).value] = v.evaluate(entry[1])
		}
		maps.Copy(v, declared)
	}
}

func (v variables) evaluate(word string) variable {
	value, err := v.expand(word)
	return variable{value, err}
}

// expand replaces the variables in a word, and removes its quotes.
func (v variables) expand(word string) (string, error) {
	tooLarge := fmt.Errorf("%.60q is too long or too complex to expand: the limit is %d bytes and one ${NAME//OLD/NEW}", word, maxExpanded)
	if len(word) > maxExpanded || len(replaceAll().FindAllString(word, 2)) > 1 {
		return "", tooLarge
	}
	env := &lookup{variables: v}
	value, _, err := shell.NewLex('\\').ProcessWord(word, env)
	if env.used > maxExpanded || len(value) > maxExpanded {
		return "", tooLarge
	}
	return value, cmp.Or(env.err, err)
}

// lookup provides variable values to the Dockerfile shell lexer, and counts the bytes of the values that the
// lexer reads.
type lookup struct {
	variables variables
	used      int
	err       error
}

func (l *lookup) Get(name string) (string, bool) {
	found, ok := l.variables[name]
	l.err = cmp.Or(l.err, found.err)
	l.used += len(found.value)
	if l.used > maxExpanded {
		return "", ok
	}
	return found.value, ok
}

func (l *lookup) Keys() []string { return slices.Collect(maps.Keys(l.variables)) }
