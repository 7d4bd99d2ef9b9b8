package compose

import (
	"fmt"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// substitution substitutes variables the way docker stack deploy does: a default value after ":-" or "-" is
// taken literally, including dollar signs. Docker does not support variables inside a default value. If a
// default value contains a variable in braces, the rules of Docker Compose apply.
type substitution struct {
	// With ComposeSemantics, the rules of Docker Compose apply to all default values.
	semantics Semantics

	lookup func(name string) (string, bool)
	// missing is called for variables that are not set and have no default value. odd is called for variables
	// without braces that are followed by text which Docker would treat as a default value.
	missing, odd func(text string)
}

var (
	variableName = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]*`)
	// oddDefault matches text that looks like a default value after a variable without braces.
	oddDefault = lazyregexp.New(`^:?[-?]`)
)

// These limits are needed because a short file can expand to any size by using a long variable many times.
const (
	maxFilled = 128 << 10 // The limit on substituted bytes in one value of a file.
	maxLooked = 64 << 20  // The limit on substituted bytes in all values together. Each value is read several times.
)

var errFilled = fmt.Errorf("the variables in a single value expand to more than %d KiB", maxFilled>>10)

func (s substitution) replace(text string) (string, error) {
	var out strings.Builder
	filled := 0
	for {
		before, after, found := strings.Cut(text, "$")
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		if rest, escaped := strings.CutPrefix(after, "$"); escaped {
			out.WriteByte('$')
			text = rest
			continue
		}
		if name := variableName().FindString(after); name != "" {
			value, ok := s.lookup(name)
			if !ok {
				s.missing(name)
			}
			text = after[len(name):]
			if s.semantics == SwarmSemantics && oddDefault().MatchString(text) {
				s.odd("$" + name + text[:min(len(text), 80)])
			}
			out.WriteString(value)
			if filled += len(value); filled > maxFilled {
				return "", errFilled
			}
			continue
		}
		if !strings.HasPrefix(after, "{") {
			out.WriteByte('$')
			text = after
			continue
		}
		end := matchingBrace(after)
		if end < 0 {
			return "", &template.InvalidTemplateError{Template: "$" + after}
		}
		value, err := s.braced(after[1:end])
		if err != nil {
			return "", err
		}
		out.WriteString(value)
		if filled += len(value); filled > maxFilled {
			return "", errFilled
		}
		text = after[end+1:]
	}
}

// braced returns the value of a variable expression in braces, such as ${NAME:-default}.
func (s substitution) braced(inner string) (string, error) {
	name := variableName().FindString(inner)
	rest := inner[len(name):]
	value, ok := s.lookup(name)
	switch otherwise, soft := strings.CutPrefix(rest, ":-"); {
	case name == "":
	case s.semantics == ComposeSemantics && soft && value == "":
		return s.replace(otherwise)
	case s.semantics == ComposeSemantics && strings.HasPrefix(rest, "-") && !ok:
		return s.replace(rest[1:])
	case strings.Contains(rest, "${"):
	case rest == "":
		if !ok {
			s.missing(name)
		}
		return value, nil
	case soft && value == "":
		return otherwise, nil
	case soft:
		return value, nil
	case rest[0] == '-' && !ok:
		return rest[1:], nil
	case rest[0] == '-':
		return value, nil
	}
	return template.SubstituteWithOptions("${"+inner+"}", s.lookup, template.WithoutLogging)
}

// matchingBrace returns the index of the closing brace that matches the first opening brace, or -1.
func matchingBrace(text string) int {
	open := 0
	for i, c := range []byte(text) {
		switch c {
		case '{':
			open++
		case '}':
			if open--; open == 0 {
				return i
			}
		}
	}
	return -1
}

// maxVariableDepth limits how deeply variables can be nested in the default values of other variables. Each
// level is parsed again for the level around it.
const maxVariableDepth = 20

// variableDepth returns the maximum nesting depth of braces in a text, counted from the opening brace of a variable.
func variableDepth(text string) (most int) {
	open, dollar := 0, false
	for _, c := range []byte(text) {
		switch {
		case c == '{' && (dollar || open > 0):
			open++
			most = max(most, open)
		case c == '}' && open > 0:
			open--
		}
		dollar = c == '$' && !dollar // $$ is an escaped dollar sign.
	}
	return most
}
