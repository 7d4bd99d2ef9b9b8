// Package hostfirewall reads the firewall rules that other programs or the administrator have set on a host,
// and evaluates what the rules do with the first packet of a connection. It never changes the rules.
package hostfirewall

import (
	"slices"
	"strings"
)

// Rules holds the iptables rules for one IP version.
type Rules struct{ chains map[chainID]*chain }

type chainID struct{ table, name string }

type chain struct {
	policy string // the default policy of a built-in chain; "-" for user-defined chains
	rules  []rule
}

type rule struct {
	text    string // the rule in iptables-save format
	matches []match
	target  string
	isGoto  bool
}

// match is one option of an iptables rule, such as "! -s 192.0.2.7/32".
type match struct {
	option  string
	values  []string
	negated bool
}

// Parse reads the output of iptables-save.
func Parse(saved string) Rules {
	r := Rules{chains: map[chainID]*chain{}}
	table := ""
	for line := range strings.Lines(saved) {
		line = strings.TrimSpace(line)
		words := split(line)
		switch {
		case strings.HasPrefix(line, "*"):
			table = line[1:]
		case len(words) < 2:
		case strings.HasPrefix(line, ":"):
			r.chains[chainID{table, words[0][1:]}] = &chain{policy: words[1]}
		case words[0] == "-A":
			if c := r.chains[chainID{table, words[1]}]; c != nil {
				c.rules = append(c.rules, parseRule(line, words[2:]))
			}
		}
	}
	return r
}

func parseRule(text string, words []string) rule {
	r := rule{text: text}
	negated := false
	for i, word := range words {
		switch {
		case (word == "-j" || word == "-g") && i+1 < len(words):
			r.target, r.isGoto = words[i+1], word == "-g"
			return r // The remaining options belong to the rule's target.
		case word == "!":
			negated = true
		case strings.HasPrefix(word, "-"):
			r.matches = append(r.matches, match{option: word, negated: negated})
			negated = false
		case len(r.matches) > 0:
			last := &r.matches[len(r.matches)-1]
			last.values = append(last.values, word)
		}
	}
	return r
}

// split divides a line at spaces outside of quotes. Quoted words keep their quotes, so they never look like options.
func split(line string) []string {
	quoted, escaped := false, false
	return strings.FieldsFunc(line, func(c rune) bool {
		if c == '"' && !escaped {
			quoted = !quoted
		}
		escaped = c == '\\' && !escaped
		return c == ' ' && !quoted
	})
}

// Unreachable returns the first DROP or REJECT rule in a chain of the filter table that never takes effect
// because it follows an unconditional RETURN. It returns "" if there is no such rule.
func (r Rules) Unreachable(name string) string {
	c := r.chains[chainID{"filter", name}]
	if c == nil {
		return ""
	}
	end := slices.IndexFunc(c.rules, func(r rule) bool { return r.target == "RETURN" && len(r.matches) == 0 })
	if end < 0 {
		return ""
	}
	for _, later := range c.rules[end:] {
		if later.blocks() {
			return later.text
		}
	}
	return ""
}

func (r rule) blocks() bool { return r.target == "DROP" || r.target == "REJECT" }
