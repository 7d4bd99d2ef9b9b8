package format

import (
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Page buffers text until Flush writes all of it at once.
type Page struct{ strings.Builder }

// Line adds a formatted line. Control characters in the values are escaped, so that a value cannot start a new line.
func (p *Page) Line(text string, values ...any) {
	p.WriteString(visible.Sprintf(text+"\n", values...))
}

// List prints a heading and the values on one line, each followed by a space.
func (p *Page) List(heading string, values []string) {
	if len(values) > 0 {
		p.Line(heading+"%s ", strings.Join(values, " "))
	}
}

// Labels prints one label per line, each prefixed with mark.
func (p *Page) Labels(mark string, labels map[string]string) {
	if len(labels) == 0 {
		return
	}
	p.Line("Labels:")
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if labels[key] == "" {
			p.Line("%s%s", mark, key)
		} else {
			p.Line("%s%s=%s", mark, key, labels[key])
		}
	}
}

// Flush writes the text.
func (p *Page) Flush(w io.Writer) error {
	_, err := io.WriteString(w, p.String())
	return err
}
