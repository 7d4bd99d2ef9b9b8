package route

import (
	"slices"
	"strconv"
	"strings"
)

// These limits on a router rule keep the processing time for any label small. The longest rules in real use
// list a few hundred hosts.
const (
	maxRule    = 16 << 10 // the maximum length of a rule in bytes
	maxNesting = 32       // the maximum nesting depth of parentheses and negations
)

// rule is a parsed router rule in the syntax of Traefik 3. It is either a matcher with arguments, or an
// operator that combines other rules.
type rule struct {
	op   operator
	kids []*rule
	name string
	args []string
}

type operator byte

const (
	match operator = iota
	and
	or
	not
)

// call returns a rule that consists of a single matcher.
func call(name string, args ...string) *rule { return &rule{name: name, args: args} }

// join combines rules with the AND or the OR operator.
func join(op operator, rules ...*rule) *rule {
	if len(rules) == 1 {
		return rules[0]
	}
	var kids []*rule
	for _, r := range rules {
		if r.op == op {
			kids = append(kids, r.kids...)
		} else {
			kids = append(kids, r)
		}
	}
	return &rule{op: op, kids: kids}
}

// negate returns the opposite of a rule.
func negate(r *rule) *rule {
	if r.op == not {
		return r.kids[0]
	}
	return &rule{op: not, kids: []*rule{r}}
}

// String returns the rule as text that parseRule reads.
func (r *rule) String() string {
	var b strings.Builder
	r.print(&b)
	return b.String()
}

func (r *rule) print(b *strings.Builder) {
	switch r.op {
	case match:
		b.WriteString(r.name)
		b.WriteByte('(')
		for i, a := range r.args {
			if i > 0 {
				b.WriteString(", ")
			}
			if strings.Contains(a, "`") || checkCharacters(a) != nil {
				a = strconv.QuoteToASCII(a)
			} else {
				a = "`" + a + "`"
			}
			b.WriteString(a)
		}
		b.WriteByte(')')
	case not:
		b.WriteByte('!')
		r.kids[0].printWithin(b, r.kids[0].op != match)
	case and, or:
		sign := " && "
		if r.op == or {
			sign = " || "
		}
		for i, k := range r.kids {
			if i > 0 {
				b.WriteString(sign)
			}
			k.printWithin(b, r.op == and && k.op == or)
		}
	}
}

func (r *rule) printWithin(b *strings.Builder, parentheses bool) {
	if parentheses {
		b.WriteByte('(')
		defer b.WriteByte(')')
	}
	r.print(b)
}

// claims returns a canonical string for each OR alternative of a rule. Rules that differ only in the order of
// their operands yield the same strings.
func (r *rule) claims() []string {
	if r.op != or {
		return []string{r.sorted()}
	}
	claims := make([]string, len(r.kids))
	for i, k := range r.kids {
		claims[i] = k.sorted()
	}
	return claims
}

func (r *rule) sorted() string {
	if r.op != and {
		return r.String()
	}
	parts := make([]string, len(r.kids))
	for i, k := range r.kids {
		parts[i] = k.String()
	}
	slices.Sort(parts)
	return strings.Join(parts, " && ")
}

// names returns the host names in a rule's Host matchers, including wildcard names.
func (r *rule) names() []string {
	switch {
	case r.op == match && r.name == "Host":
		return r.args
	case r.op == and || r.op == or:
		var names []string
		for _, k := range r.kids {
			names = append(names, k.names()...)
		}
		return names
	}
	return nil
}
