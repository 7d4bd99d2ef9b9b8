package route

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// parseRule parses a router rule in the syntax of Traefik 3 or Traefik 2. If old is true, the rule is parsed
// only as Traefik 2 syntax.
func parseRule(text string, old bool) (*rule, error) {
	if err := checkCharacters(text); err != nil {
		return nil, err
	}
	if len(text) > maxRule {
		return nil, fmt.Errorf("the rule has %d characters, but at most %d are allowed: split it across several routers", len(text), maxRule)
	}
	if n := strings.Count(text, "`"); n%2 != 0 && !strings.Contains(text, `"`) {
		return nil, fmt.Errorf("a backtick is missing, because the rule has an odd number of them (%d): write Host(`app.example.com`)", n)
	}
	p := &parser{text: text, old: old}
	r, err := p.any(0)
	if err != nil {
		return nil, err
	}
	if p.space(); p.at < len(p.text) {
		return nil, p.unexpected("&& or ||")
	}
	return r, nil
}

type parser struct {
	text string
	at   int
	old  bool
}

func (p *parser) space() {
	for p.at < len(p.text) && strings.IndexByte(" \t\r\n", p.text[p.at]) >= 0 {
		p.at++
	}
}

// next consumes the given token if it comes next in the rule, and reports whether it did.
func (p *parser) next(token string) bool {
	p.space()
	if !strings.HasPrefix(p.text[p.at:], token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) any(depth int) (*rule, error) { return p.list(or, "||", depth, p.all) }

func (p *parser) all(depth int) (*rule, error) { return p.list(and, "&&", depth, p.one) }

func (p *parser) list(op operator, sign string, depth int, part func(int) (*rule, error)) (*rule, error) {
	var parts []*rule
	for {
		r, err := part(depth)
		if err != nil {
			return nil, err
		}
		if parts = append(parts, r); !p.next(sign) {
			return join(op, parts...), nil
		}
	}
}

func (p *parser) one(depth int) (*rule, error) {
	if depth > maxNesting {
		return nil, fmt.Errorf("the rule is nested more than %d levels deep: remove some parentheses", maxNesting)
	}
	if p.next("!") {
		r, err := p.one(depth + 1)
		if err != nil {
			return nil, err
		}
		return negate(r), nil
	}
	if p.next("(") {
		r, err := p.any(depth + 1)
		if err != nil {
			return nil, err
		}
		if !p.next(")") {
			return nil, p.unexpected("a closing parenthesis")
		}
		return r, nil
	}
	start := p.at
	for p.at < len(p.text) && isLetter(p.text[p.at]) {
		p.at++
	}
	name := p.text[start:p.at]
	if name == "" {
		return nil, p.unexpected("a matcher such as Host(`app.example.com`)")
	}
	if !p.next("(") {
		return nil, p.unexpected("a parenthesis after " + name)
	}
	args, err := p.args(name)
	if err != nil {
		return nil, err
	}
	return newMatcher(name, args, p.old)
}

func (p *parser) args(name string) ([]string, error) {
	var args []string
	for {
		if p.next(")") {
			if len(args) == 0 {
				return nil, fmt.Errorf("%s() has no value: shells execute text between backticks, so put the label in single "+
					"quotes on the command line, as in --label 'traefik.http.routers.app.rule=Host(`app.example.com`)'", name)
			}
			return args, nil
		}
		if len(args) > 0 && !p.next(",") {
			return nil, p.unexpected("a comma or a closing parenthesis")
		}
		arg, err := p.quoted(name)
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
}

func (p *parser) quoted(name string) (string, error) {
	p.space()
	rest := p.text[p.at:]
	if rest == "" {
		return "", fmt.Errorf("the rule ends unexpectedly inside %s(", name)
	}
	switch rest[0] {
	case '`':
		if end := strings.IndexByte(rest[1:], '`'); end >= 0 {
			p.at += end + 2
			return rest[1 : end+1], nil
		}
		return "", errors.New("a backtick is missing: write Host(`app.example.com`)")
	case '"':
		q, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return "", fmt.Errorf("%s( has a double quote that is not closed: write %s(`...`), with backticks", name, name)
		}
		p.at += len(q)
		return strconv.Unquote(q)
	}
	value := rest
	if end := strings.IndexAny(rest, "),"); end >= 0 {
		value = rest[:end]
	}
	value = strings.Trim(strings.TrimSpace(value), `'\"`)
	reason := "needs its value in backticks"
	if rest[0] == '\'' {
		reason = "has its value in single quotes, which are not valid in rules"
	}
	return "", fmt.Errorf("%s %s: write %s(`%s`)", name, reason, name, value)
}

// unexpected returns the syntax error for the text at the parser's position. want describes what was expected.
func (p *parser) unexpected(want string) error {
	p.space()
	rest := p.text[p.at:]
	if rest == "" {
		return fmt.Errorf("the rule ends where %s should be", want)
	}
	if len(rest) > 20 {
		rest = rest[:20] + "..."
	}
	return fmt.Errorf("syntax error at character %d: found %q where %s should be", p.at+1, rest, want)
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
