package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
)

// statement is the definition of one variable in an env file. A quoted value may have several lines.
type statement struct {
	name string
	// value has a space in place of each variable that it refers to.
	value, text string
}

// evaluate returns the variables that the statement defines.
func (s statement) evaluate(lookup lookupFunc) map[string]string {
	logger.begin()
	defer logger.end()
	values, _ := dotenv.UnmarshalWithLookup(s.text, lookup) // An invalid statement defines nothing.
	return values
}

// maxStatementLines limits the search for the end of a quoted value, which parses the statement again for each line.
const maxStatementLines = 1000

// statementsOf splits an env file in the syntax of Docker Compose. It leaves out comments, and lines that are not valid.
func statementsOf(text []byte) (all []statement) {
	logger.begin()
	defer logger.end()
	pending := ""
	for line := range strings.Lines(string(text)) {
		pending += strings.TrimSuffix(line, "\n") + "\n"
		values, err := dotenv.UnmarshalWithLookup(pending, func(string) (string, bool) { return " ", true })
		isOpen := err != nil && strings.HasPrefix(dotenvMessage(err), "unterminated quoted value")
		if isOpen && strings.Count(pending, "\n") < maxStatementLines {
			continue
		}
		for name, value := range values {
			all = append(all, statement{name: name, value: strings.TrimSpace(value), text: pending})
			pending = "" // One line may define several variables.
		}
		pending = ""
	}
	return all
}

// variablesOfEnvText returns the variables that an env file refers to, with a dollar sign or by a line without a value.
func variablesOfEnvText(text []byte) (names []string) {
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") {
			continue
		}
		if isName(line) {
			names = append(names, line)
		}
		if variableDepth(line) <= maxVariableDepth {
			variablesIn(line, func(v Declared) { names = append(names, v.Name) })
		}
	}
	return names
}
