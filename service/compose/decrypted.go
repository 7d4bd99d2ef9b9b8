package compose

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/template"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// decrypted passes the values that are decrypted while a stack is loaded to the redactor in Input.Decrypted,
// so that they can be hidden in output. Its methods do nothing on a nil receiver.
type decrypted struct {
	redactor *redact.Redactor
	// variables holds the variables whose value was decrypted or contains a decrypted value.
	variables map[string]secret.Value
	noted     map[string]bool // names of the stack files that were already processed
}

func newDecrypted(in Input) *decrypted {
	if in.Keys == nil && in.RunSecretCommand == nil || in.Decrypted == nil {
		return nil
	}
	return &decrypted{redactor: in.Decrypted, variables: map[string]secret.Value{}, noted: map[string]bool{}}
}

// add registers a decrypted value for redaction, both as it is written in the file and without surrounding
// quotes, because a program that reads the value may strip the quotes.
func (d *decrypted) add(value string) {
	if d != nil {
		d.redactor.Add(secret.New(value), secret.New(strings.Trim(value, " \t\r\n,\"'")))
	}
}

// addFile registers the content of a decrypted secret for redaction, because a build or a task may print it.
// The file format is unknown, so the text after the first = or : of each line is also registered as a value.
func (d *decrypted) addFile(content secret.Bytes) {
	text := string(content.Reveal())
	d.add(text)
	for line := range strings.Lines(text) {
		if i := strings.IndexAny(line, "=:"); i >= 0 {
			d.add(line[i+1:])
		}
	}
}

// addVariables registers the variable values of a decrypted env file for redaction.
func (d *decrypted) addVariables(path string, values map[string]string) {
	if d == nil {
		return
	}
	d.redactor.AddPublic(path)
	for name, value := range values {
		d.variables[name] = secret.New(value)
		d.redactor.Add(d.variables[name])
	}
}

// noteDerived records the variables of an unencrypted env file whose values contain a decrypted value.
func (d *decrypted) noteDerived(values map[string]string) {
	if d == nil {
		return
	}
	for name, value := range values {
		if d.redactor.Text(value) != value {
			d.variables[name] = secret.New(value)
		}
	}
}

// noteStackFile registers the text of a Compose file as public, so that it is not redacted. Decrypted
// variables that the file uses are registered as parsed values: they may become ports, durations or mounts,
// and the parsers of those fields quote parts of a value in their errors.
func (d *decrypted) noteStackFile(s *source) {
	if d == nil || d.noted[s.name] {
		return
	}
	d.noted[s.name] = true
	d.redactor.AddPublic(s.name + "\n" + string(s.content))
	variablesIn(string(s.content), func(v Declared) {
		if value, ok := d.variables[v.Name]; ok {
			d.redactor.AddParsed(value)
		}
	})
}

// decryptedError returns an error about a line of a decrypted file. The reason must be a constant string,
// because in a malformed line even the variable name may be part of a secret.
func decryptedError(path string, line int, reason string) error {
	return fmt.Errorf("%s:%d: %s (the line is not shown, because the file is encrypted)", unpacked(path), line, reason)
}

// dotenvLine matches the line number in an error from the dotenv parser. Not every error has a line number,
// and for an unclosed quote the number points to the end of the file.
var dotenvLine = lazyregexp.New(`^line \d+: `)

func dotenvMessage(err error) string { return dotenvLine().ReplaceAllString(err.Error(), "") }

// dotenvReason returns a constant message to show instead of an error from the dotenv parser, because the
// parser's error quotes the decrypted file.
func dotenvReason(err error) string {
	switch {
	case errors.As(err, new(*template.MissingRequiredError)):
		return "the value requires a variable that is not set: set it, or put the value in single quotes"
	case errors.As(err, new(*template.InvalidTemplateError)):
		return "the value contains a $ that does not start a valid variable reference: put the value in single quotes"
	case strings.HasPrefix(dotenvMessage(err), "unterminated quoted value"):
		return "the value starts with a quote that is not closed: close the quote, or enclose the value in the other kind of quotes"
	}
	return "the line must have the form NAME=VALUE, where NAME consists of letters, digits and underscores"
}

// failingLine returns the number of the line that causes a parse error. This is the last line of the shortest
// prefix of the text that fails with the same error.
func failingLine(text []byte, failure error, parse func([]byte) (map[string]string, error)) int {
	lines := slices.Collect(bytes.Lines(text))
	return 1 + sort.Search(len(lines)-1, func(last int) bool {
		_, err := parse(bytes.Join(lines[:last+1], nil))
		return err != nil && dotenvMessage(err) == dotenvMessage(failure)
	})
}

// firstInvalidLine returns the number of the first line that is not valid UTF-8 or contains a NUL byte, which
// the Text function rejects.
func firstInvalidLine(data []byte) int {
	return 1 + slices.IndexFunc(bytes.Split(data, []byte("\n")), func(line []byte) bool {
		return !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0
	})
}
