// Package redact removes secrets from text that shoal does not write itself: messages from libraries and
// servers, and the output of builds and tasks.
package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"index/suffixarray"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Short values such as 1, 80 or true occur in any output. Redacting them would make the output unreadable and
// would reveal what the values are. The shorter a secret is, the more exactly it must therefore match to be
// redacted.
const (
	// minPart is the minimum length at which any substring of a secret is redacted. This catches secrets that
	// were truncated or wrapped.
	minPart = 12
	// minAnywhere is the minimum length at which a complete secret is redacted even inside a longer word.
	minAnywhere = 8
	// minWord is the minimum length at which a complete secret is redacted if it appears as a separate word
	// and is not a number.
	minWord = 4
	// minParsed is the minimum length at which a word in an error message is redacted if it is a substring of
	// a secret that was added with AddParsed.
	minParsed = 3
)

// maxEncoded is the maximum length of a secret whose encoded forms, such as base64, are also redacted. The
// encoded forms take ten times as much memory as the secret.
const maxEncoded = 16 << 10

// Redactor replaces known secrets in text, regardless of case and in common encodings. It protects only
// against accidents, because a program that knows a secret can always print it in a form that is not
// detected. The zero value and a nil Redactor replace nothing. A Redactor is safe for concurrent use.
type Redactor struct {
	mu      sync.Mutex
	values  []secret.Value
	parsed  []secret.Value
	public  string                   // the text that was added with AddPublic, in lower case
	matches func(text string) []bool // the compiled matcher; nil until it is first needed, and reset to nil after each change
}

// Add registers secrets to redact. Each line of a multi-line secret also counts as a separate secret.
func (r *Redactor) Add(values ...secret.Value) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values = append(r.values, values...)
	r.matches = nil
}

// AddParsed registers a secret that will be passed to a parser, whose errors may quote any small part of it.
func (r *Redactor) AddParsed(value secret.Value) {
	r.Add(value)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.parsed, value) {
		r.parsed = append(r.parsed, value)
	}
}

// AddPublic registers text that is not secret. Parts of a secret that also occur in public text are not
// redacted, such as the name of a service in a database URL.
func (r *Redactor) AddPublic(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.public += lower(text) + "\n"
	r.matches = nil
}

// Contents returns what was passed to Add, AddParsed and AddPublic, so that another process can build the same Redactor.
func (r *Redactor) Contents() (values, parsed []secret.Value, public string) {
	if r == nil {
		return nil, nil, ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.values), slices.Clone(r.parsed), r.public
}

// Text returns the text with all known secrets replaced by secret.Placeholder.
func (r *Redactor) Text(text string) string {
	if r == nil {
		return text
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return replace(text, r.find(text))
}

var word = lazyregexp.New(`[\pL\pN]+`)

// Error returns an error whose message is redacted as by Text. It also redacts fragments of the secrets that
// were added with AddParsed. errors.Is and errors.As still find the cause.
func (r *Redactor) Error(err error) error {
	if r == nil || err == nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	text := err.Error()
	hidden := r.find(text)
	parsed := lower(strings.Join(secret.RevealAll(r.parsed), "\n"))
	for _, at := range word().FindAllStringIndex(text, -1) {
		piece := lower(text[at[0]:at[1]])
		if len(piece) >= minParsed && strings.Contains(parsed, piece) && !hasWord(r.public, piece) {
			mark(hidden, at[0], at[1])
		}
	}
	if !slices.Contains(hidden, true) {
		return err
	}
	return WithMessage(err, replace(text, hidden))
}

// find returns for each byte of a text whether it belongs to a secret.
func (r *Redactor) find(text string) []bool {
	if r.matches == nil {
		r.matches = compile(r.values, r.public)
	}
	return r.matches(lower(text))
}

// compile returns a function that marks the bytes of a text that belong to secrets. That function's running
// time barely depends on the number and size of the secrets.
func compile(values []secret.Value, public string) func(text string) []bool {
	var long []byte
	short := map[string]bool{}
	seen := map[secret.Value]bool{}
	for _, value := range values {
		if seen[value] {
			continue
		}
		seen[value] = true
		for _, form := range forms(value.Reveal()) {
			if len(form) >= minPart {
				long = append(append(long, form...), 0)
			} else if !hasWord(public, form) {
				short[form] = true
			}
		}
	}
	index := suffixarray.New(long)
	return func(text string) []bool {
		hidden := make([]bool, len(text))
		for start := range len(text) {
			for end := start + minWord; end < start+minPart && end <= len(text); end++ {
				if short[text[start:end]] && (end-start >= minAnywhere || standsAlone(text, start, end)) {
					mark(hidden, start, end)
				}
			}
			part := text[start:min(start+minPart, len(text))]
			if len(part) == minPart && isDistinctive(part) && len(index.Lookup([]byte(part), 1)) > 0 && !strings.Contains(public, part) {
				mark(hidden, start, start+minPart)
			}
		}
		return hidden
	}
}

// isDistinctive reports whether a string contains more than indentation or separator characters, which are
// common both in secret files and in ordinary output.
func isDistinctive(part string) bool { return strings.Trim(part, " \t\n-=#") != "" }

// forms returns the encodings in which a secret may appear in output, in lower case.
func forms(value string) []string {
	var all []string
	for line := range strings.Lines(value) {
		all = append(all, strings.TrimSpace(line))
	}
	if len(value) >= minWord && len(value) <= maxEncoded {
		inJSON, _ := json.Marshal(value) // json.Marshal never fails for a string.
		quoted := strconv.Quote(value)
		all = append(all, quoted[1:len(quoted)-1], string(inJSON[1:len(inJSON)-1]), url.QueryEscape(value), url.PathEscape(value))
		all = append(all, hex.EncodeToString([]byte(value)))
		all = append(all, inBase64(value)...)
	}
	for i, form := range all {
		all[i] = lower(form)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), isCommon)
}

// inBase64 returns the base64 encodings of a value. If the value is part of a longer encoded text, such as
// USER:PASSWORD, it can have three different alignments, so all three are returned.
func inBase64(value string) (all []string) {
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		all = append(all, encoding.EncodeToString([]byte(value)))
		for offset := range 3 {
			if groups := (len(value) - offset) / 3; groups*4 >= minAnywhere {
				all = append(all, encoding.EncodeToString([]byte(value[offset:offset+groups*3])))
			}
		}
	}
	return all
}

func isCommon(form string) bool {
	isNumber := strings.Trim(form, "0123456789") == ""
	return len(form) < minWord || form == "true" || form == "false" || isNumber && len(form) < minAnywhere
}

// lower converts only ASCII letters to lower case, so that all byte positions in the text stay the same.
func lower(text string) string {
	out := []byte(text)
	for i, c := range out {
		if 'A' <= c && c <= 'Z' {
			out[i] += 'a' - 'A'
		}
	}
	return string(out)
}

// standsAlone reports whether a substring of a lower-case text has no letter or digit directly before or after it.
func standsAlone(text string, start, end int) bool {
	inWord := func(i int) bool {
		return i >= 0 && i < len(text) && ('a' <= text[i] && text[i] <= 'z' || '0' <= text[i] && text[i] <= '9')
	}
	return !inWord(start-1) && !inWord(end)
}

func hasWord(text, part string) bool {
	for start := 0; ; start++ {
		i := strings.Index(text[start:], part)
		if i < 0 {
			return false
		}
		start += i
		if standsAlone(text, start, start+len(part)) {
			return true
		}
	}
}

func mark(hidden []bool, start, end int) {
	for i := start; i < end; i++ {
		hidden[i] = true
	}
}

// replace replaces each run of characters that are marked in hidden with one placeholder. Line breaks are kept.
func replace(text string, hidden []bool) string {
	var out strings.Builder
	inRun := false
	for start := 0; start < len(text); {
		character, size := utf8.DecodeRuneInString(text[start:])
		end := start + size
		isHidden := character != '\n' && slices.Contains(hidden[start:end], true)
		switch {
		case !isHidden:
			out.WriteString(text[start:end])
		case !inRun:
			out.WriteString(secret.Placeholder)
		}
		inRun = isHidden
		start = end
	}
	return out.String()
}
