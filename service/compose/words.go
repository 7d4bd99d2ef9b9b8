package compose

import (
	"errors"
	"maps"
	"strings"

	interp "github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/tree"
)

// withCommands adds interpolation casts that split commands given as a single string into words. The
// compose-go library would split these commands itself, but in time quadratic in their length, which means
// seconds for a command of 128 KiB.
func withCommands(casts map[tree.Path]interp.Cast) map[tree.Path]interp.Cast {
	casts = maps.Clone(casts)
	for _, of := range []tree.Path{
		"services.*", "services.*.pre_start.*", "services.*.post_start.*", "services.*.pre_stop.*", "services.*.develop.watch.*.exec",
		"jobs.*", "jobs.*.pre_start.*",
	} {
		casts[of.Next("command")], casts[of.Next("entrypoint")] = words, words
	}
	return casts
}

var errWords = errors.New("invalid command line string")

// words splits a command into words, as compose-go does.
func words(command string) (any, error) {
	list := []any{}
	var word strings.Builder
	var begun, escaped, single, double, back, dollar bool // The last four variables record which kinds of quotes are open.
	last := rune(0)                                       // The last character of the current word.
	add := func(r rune) {
		word.WriteRune(r)
		last, begun = r, true
	}
	end := func() {
		if begun {
			list = append(list, word.String())
		}
		word.Reset()
		last, begun = 0, false
	}
loop:
	for _, r := range command {
		quoted := single || double || back || dollar
		switch {
		case escaped:
			escaped = false
		case r == '\\' && !single:
			escaped = true
			continue
		case strings.ContainsRune(" \t\r\n", r) && !quoted:
			end()
			continue
		case r == '`' && !single && !double && !dollar:
			back = !back
		case r == ')' && !single && !double && !back:
			dollar = !dollar
		case r == '(' && !single && !double && !back:
			if dollar || last != '$' {
				return nil, errWords
			}
			dollar = true
		case r == '"' && !single && !dollar:
			begun, double = begun || double, !double
			continue
		case r == '\'' && !double && !dollar:
			begun, single = begun || single, !single
			continue
		// Stop at a shell operator, because only a shell could interpret the rest of the command.
		case strings.ContainsRune(";&|<>", r) && !quoted:
			if text := word.String(); r == '>' && text != "" && text[0] >= '0' && text[0] <= '9' {
				begun = false // The word before ">" is a file descriptor number, so it is dropped.
			}
			break loop
		}
		add(r)
	}
	end()
	if escaped || single || double || back || dollar {
		return nil, errWords
	}
	return list, nil
}
