// Package format prints lists and objects as --format requests: as a table, as JSON, or with a Go template.
package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"text/template"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Usage is the help text of --format for commands that print lists.
const Usage = `Format output using a custom template:
'table':            Print output in table format with column headers (default)
'table TEMPLATE':   Print output in table format using the given Go template
'json':             Print in JSON format
'TEMPLATE':         Print output using the given Go template.`

// InspectUsage is the help text of --format for commands that print objects.
const InspectUsage = `Format output using a custom template:
'json':             Print in JSON format
'TEMPLATE':         Print output using the given Go template.`

// Row is one line of a list: the fields for templates and JSON.
type Row map[string]any

// Label returns the value of one of the row's labels.
func (r Row) Label(name string) string {
	labels, _ := r["Labels"].(Labels)
	return labels[name]
}

// Labels are printed as "a=b,c=d".
type Labels map[string]string

func (l Labels) String() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(l)) {
		list = append(list, name+"="+l[name])
	}
	return strings.Join(list, ",")
}

// MarshalText implements encoding.TextMarshaler.
func (l Labels) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// headers maps fields to the titles of their columns.
type headers map[string]any

// Label returns the title of a column that shows one label.
func (headers) Label(name string) string {
	return strings.NewReplacer("-", " ", "_", " ").Replace(name[strings.LastIndex(name, ".")+1:])
}

// Table is a list that can be printed in every format.
type Table struct {
	// Headers maps every field of a row to the title of its column.
	Headers map[string]string
	// Default is the template used when --format is "table" without a template.
	Default string
	Rows    []Row
	// Continued means that the rows continue a table that was already printed. The header row is omitted, and
	// columns are not aligned.
	Continued bool

	// Width is the number of terminal columns that the table must fit in if no format is given; 0 means no limit.
	Width int
	// Optional lists the fields whose columns are hidden first if the table does not fit, in that order.
	Optional []string
	// Wrapped is the field that is broken into lines instead of being cut or hidden, such as the reason for a failure.
	Wrapped string
}

// Write prints the table in the given format: "" or "table", "table TEMPLATE", "json", or a template.
func (t Table) Write(w io.Writer, how string) error {
	if c, ok := w.(*Collector); ok {
		c.table, c.how = &t, how
		return nil
	}
	how = strings.TrimSpace(how)
	body, asTable := strings.CutPrefix(how, "table")
	body = strings.TrimSpace(body)
	to := w
	switch {
	case how == "":
		asTable, body = true, t.Default
	case how == "json":
		body, to = "{{json .}}", visible.Raw(w)
	case asTable && body == "":
		body = t.Default
	case !asTable:
		body, to = how, ForPrograms(w)
	}
	rows := t.Rows
	if asTable || onTerminal(w) && !printsJSON(body) {
		rows = cells(rows)
	}
	if asTable && t.Continued {
		asTable, body = false, strings.ReplaceAll(body, `\t`, "  ")
	}
	tmpl, err := parse(body)
	if err != nil {
		return err
	}

	var out bytes.Buffer
	for _, row := range rows {
		if err := tmpl.Execute(&out, row); err != nil {
			return templateError(err)
		}
		out.WriteByte('\n')
	}
	if !asTable {
		_, err := out.WriteTo(to)
		return err
	}

	// The header row uses the same template as the data rows, so that it has the same column order and the
	// same text between fields.
	head, err := tmpl.Clone()
	if err != nil {
		return err
	}
	titles := headers{"Raw": rawTitles(body)}
	for field, title := range t.Headers {
		titles[field] = title
	}
	var header strings.Builder
	if err := head.Funcs(headerFuncs).Execute(&header, titles); err != nil {
		return templateError(err)
	}
	text := header.String() + "\n" + out.String()
	if how == "" && t.Width > 0 {
		_, err := io.WriteString(w, t.fit(text))
		return err
	}
	tabs := tabwriter.NewWriter(w, dockerMinWidth, 1, dockerGap, ' ', 0)
	if _, err := io.WriteString(tabs, text); err != nil {
		return err
	}
	return tabs.Flush()
}

func parse(text string) (*template.Template, error) {
	text = strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(text)
	tmpl, err := template.New("").Option("missingkey=error").Funcs(funcs).Parse(text)
	if err != nil {
		return nil, templateError(err)
	}
	return tmpl, nil
}

func templateError(err error) error { return fmt.Errorf("template parsing error: %w", err) }

var funcs = template.FuncMap{
	"json":  compact,
	"split": strings.Split,
	"join":  strings.Join,
	"title": Title[string],
	"lower": strings.ToLower,
	"upper": strings.ToUpper,
	"pad": func(s string, before, after int) string {
		if s == "" {
			return s
		}
		return strings.Repeat(" ", before) + s + strings.Repeat(" ", after)
	},
	"truncate": func(s string, length int) string {
		if runes := []rune(s); len(runes) > length {
			return string(runes[:length])
		}
		return s
	},
	"println": fmt.Sprintln,
}

// headerFuncs overrides template functions for the header row, so that they leave the column titles unchanged.
var headerFuncs = template.FuncMap{
	"json":     func(v any) any { return v },
	"split":    func(v, _ string) string { return v },
	"join":     func(v, _ string) string { return v },
	"title":    func(v string) string { return v },
	"lower":    func(v string) string { return v },
	"upper":    func(v string) string { return v },
	"truncate": func(v string, _ int) string { return v },
}

func compact(v any) (string, error) {
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	if err := enc.Encode(v); err != nil {
		return "", err
	}
	return strings.TrimSpace(out.String()), nil
}

// Title returns s with its first letter in upper case.
func Title[S ~string](s S) string {
	if s == "" {
		return ""
	}
	return strings.ToUpper(string(s[:1])) + string(s[1:])
}

// Object is an object to inspect: its decoded form, and the original JSON, if any, which may have more fields.
type Object struct {
	Value any
	Raw   []byte
}

// Inspect prints the object that lookup returns for each name. The output is an indented JSON list, one line
// of JSON, or a template applied to each object. If some lookups fail, Inspect still prints the objects it
// found and returns the errors.
func Inspect(w io.Writer, names []string, how string, lookup func(name string) (Object, error)) error {
	var tmpl *template.Template
	to := visible.Raw(w)
	if how != "" && how != "json" {
		to = ForPrograms(w)
		var err error
		if tmpl, err = parse(how); err != nil {
			return err
		}
	}
	var (
		found  []json.RawMessage
		failed []error
		out    bytes.Buffer
	)
	for _, name := range names {
		object, err := lookup(name)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		if tmpl == nil {
			if object.Raw == nil {
				if object.Raw, err = json.Marshal(object.Value); err != nil {
					return err
				}
			}
			found = append(found, object.Raw)
			continue
		}
		if err := object.execute(&out, tmpl); err != nil {
			_, _ = fmt.Fprintln(w)
			return err
		}
	}
	if tmpl == nil {
		if err := writeJSON(&out, found, how == "json"); err != nil {
			return err
		}
	}
	if tmpl != nil && out.Len() == 0 {
		out.WriteByte('\n')
	}
	if _, err := out.WriteTo(to); err != nil {
		return err
	}
	return errors.Join(failed...)
}

// execute applies a template to the decoded object. If that fails, it tries the raw JSON, which may have more fields.
func (o Object) execute(out *bytes.Buffer, tmpl *template.Template) error {
	var line bytes.Buffer
	err := tmpl.Execute(&line, o.Value)
	if err != nil {
		var loose any
		dec := json.NewDecoder(bytes.NewReader(o.Raw))
		dec.UseNumber()
		if dec.Decode(&loose) != nil {
			return templateError(err)
		}
		line.Reset()
		if tmpl.Execute(&line, loose) != nil {
			return templateError(err)
		}
	}
	line.WriteByte('\n')
	_, err = line.WriteTo(out)
	return err
}

func writeJSON(out *bytes.Buffer, list []json.RawMessage, oneLine bool) error {
	if list == nil {
		list = []json.RawMessage{}
	}
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	if !oneLine {
		if len(list) == 0 {
			_, err := out.WriteString("[]\n")
			return err
		}
		enc.SetIndent("", "    ")
	}
	return enc.Encode(list)
}

// One prints a single object, as JSON or with a template.
func One(w io.Writer, how string, v any) error {
	to := ForPrograms(w)
	if how == "json" {
		how, to = "{{json .}}", visible.Raw(w)
	}
	tmpl, err := parse(how)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := tmpl.Execute(&out, v); err != nil {
		return templateError(err)
	}
	out.WriteByte('\n')
	_, err = out.WriteTo(to)
	return err
}
