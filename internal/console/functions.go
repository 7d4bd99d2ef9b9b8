package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// functions returns the functions that the HTML templates can call.
func (s *console) functions() template.FuncMap {
	return template.FuncMap{
		"action":       actionWords,
		"allows":       allows,
		"bytes":        func(n uint64) string { return size(float64(n)) },
		"close":        s.mark.close,
		"commit":       api.ShortCommit,
		"date":         func(t time.Time) string { return t.UTC().Format("2 Jan 2006") },
		"readable":     readableDifference,
		"do":           s.do,
		"image":        withoutDigest,
		"brief":        withoutRegistry,
		"joined":       strings.Join,
		"open":         s.mark.open,
		"plural":       plural,
		"seen":         s.mark.seen,
		"short":        short,
		"shortDigests": shortDigests,
		"tabs":         tabs,
		"when":         when,
	}
}

// do returns the button for an action. The arguments are the action's name followed by key-value pairs.
func (s *console) do(name string, pairs ...any) (button, error) {
	a, ok := s.actions[name]
	if !ok || len(pairs)%2 != 0 {
		return button{}, fmt.Errorf("unknown action %q, or odd number of key-value arguments (%d)", name, len(pairs))
	}
	b := button{action: a, Name: name, Values: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		b.Values[fmt.Sprint(pairs[i])] = fmt.Sprint(pairs[i+1])
	}
	return b, nil
}

// when returns an HTML time element. The browser displays it in the user's time zone as a relative time, such
// as "5 minutes ago".
func when(t time.Time) template.HTML {
	if t.IsZero() {
		return ""
	}
	utc := t.UTC()
	return template.HTML(fmt.Sprintf(`<time datetime="%s">%s</time>`, utc.Format(time.RFC3339), utc.Format("2006-01-02 15:04 UTC"))) //nolint:gosec // digits
}

func plural(n any, one, many string) string {
	if fmt.Sprint(n) == "1" {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}
