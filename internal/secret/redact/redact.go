// Package redact keeps secrets out of text that shoal does not write itself: messages of libraries and servers, and
// the output of builds and tasks.
package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"index/suffixarray"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"shoal/internal/secret"
)

// Short values such as 1, 80 or true occur in any output. Replacing them would make it unreadable, and would show what
// they are. So the shorter a value is, the more exactly it has to match.
const (
	// minPart is the length from which any part of a value is replaced. This finds values that were cut or wrapped.
	minPart = 12
	// minAnywhere is the length from which a whole value is replaced even inside a word.
	minAnywhere = 8
	// minWord is the length from which a whole value is replaced if it stands alone and is not a number.
	minWord = 4
	// minParsed is the length from which a word of an error is replaced if a parsed value contains it.
	minParsed = 3
)

// maxEncoded is the length up to which a value is also found in other encodings. They take ten times its memory.
const maxEncoded = 16 << 10

// Redactor replaces known secrets in text, in upper or lower case and in the usual encodings. It protects against
// accidents only: a program that knows a secret can always print it in a form that is not found.
// The zero value and nil replace nothing. It is safe for concurrent use.
type Redactor struct {
	mu      sync.Mutex
	values  []secret.Value
	parsed  []secret.Value
	public  string                   // in lower case
	matches func(text string) []bool // nil until it is needed, and after a change
}

// Add adds secrets. Each line of a secret also counts as one.
func (r *Redactor) Add(values ...secret.Value) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values = append(r.values, values...)
	r.matches = nil
}

// AddParsed adds a secret that a parser takes apart, so that an error may quote any small piece of it.
func (r *Redactor) AddParsed(value secret.Value) {
	r.Add(value)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.parsed, value) {
		r.parsed = append(r.parsed, value)
	}
}

// AddPublic adds text that is no secret. What a secret has in common with it is not replaced, such as the name of a
// service in the URL of a database.
func (r *Redactor) AddPublic(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.public += lower(text) + "\n"
	r.matches = nil
}

// Text returns a text with secret.Placeholder instead of the secrets.
func (r *Redactor) Text(text string) string {
	if r == nil {
		return text
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return replace(text, r.find(text))
}

var word = regexp.MustCompile(`[\pL\pN]+`)

// Error returns an error whose message is redacted like Text, and has no pieces of parsed secrets either. errors.Is and
// errors.As still find its cause.
func (r *Redactor) Error(err error) error {
	if r == nil || err == nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	text := err.Error()
	hidden := r.find(text)
	parsed := lower(strings.Join(secret.RevealAll(r.parsed), "\n"))
	for _, at := range word.FindAllStringIndex(text, -1) {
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

// compile returns a function that marks the secrets in a text. Its time hardly depends on their number and size.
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

// isDistinctive reports whether a part is more than indentation or a ruler, which secret files and output both have.
func isDistinctive(part string) bool { return strings.Trim(part, " \t\n-=#") != "" }

// forms returns the ways in which a secret may be written, in lower case.
func forms(value string) []string {
	var all []string
	for line := range strings.Lines(value) {
		all = append(all, strings.TrimSpace(line))
	}
	if len(value) >= minWord && len(value) <= maxEncoded {
		inJSON, _ := json.Marshal(value) // never fails for a string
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

// inBase64 returns a value in base64. Inside a longer text, such as USER:PASSWORD, it can begin at three offsets.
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

// lower changes only ASCII letters, so that all positions in the text stay the same.
func lower(text string) string {
	out := []byte(text)
	for i, c := range out {
		if 'A' <= c && c <= 'Z' {
			out[i] += 'a' - 'A'
		}
	}
	return string(out)
}

// standsAlone reports whether a part of a text in lower case has no letter or digit next to it.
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

// replace writes one placeholder for each run of characters that have a hidden byte. Line breaks stay.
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
