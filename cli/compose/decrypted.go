package compose

import (
	"strings"

	"shoal/internal/secret"
	"shoal/internal/secret/redact"
)

// decrypted tells Input.Decrypted what was decrypted while a stack is loaded. Its methods do nothing on nil.
type decrypted struct {
	redactor *redact.Redactor
	// variables have a decrypted value, or one that contains a decrypted value.
	variables map[string]secret.Value
	noted     map[string]bool // names of stack files
}

func newDecrypted(in Input) *decrypted {
	if in.Keys == nil || in.Decrypted == nil {
		return nil
	}
	return &decrypted{redactor: in.Decrypted, variables: map[string]secret.Value{}, noted: map[string]bool{}}
}

// add adds a value as it is written in a file. A program that reads it may remove quotes around it.
func (d *decrypted) add(value string) {
	if d != nil {
		d.redactor.Add(secret.New(value), secret.New(strings.Trim(value, " \t\r\n,\"'")))
	}
}

// addFile adds the content of a secret, which a build or a task may print. Its format is unknown, so whatever follows
// the first = or : of a line counts as a value too.
func (d *decrypted) addFile(content secret.Bytes) {
	text := string(content.Reveal())
	d.add(text)
	for line := range strings.Lines(text) {
		if i := strings.IndexAny(line, "=:"); i >= 0 {
			d.add(line[i+1:])
		}
	}
}

// addVariables adds the variables of a decrypted file.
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

// noteDerived notes the variables of a plain file that have taken a value from a decrypted one.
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

// noteStackFile notes a Compose file. Its own text is no secret. The variables that it uses become ports, durations
// or mounts, whose parsers quote pieces of them.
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
