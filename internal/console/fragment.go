package console

import (
	"crypto/sha256"
	"encoding/hex"
	"html/template"
	"strings"
)

// A page is a tree of fragments, and each fragment is an HTML element with an ID. While a user has the page
// open, the server renders it repeatedly and sends only the fragments that changed.

// marker is the prefix of the HTML comments that enclose fragments in template output. The prefix is random
// so that user-supplied text cannot contain it.
type marker string

func (m marker) open(id string) template.HTML {
	return template.HTML("<!--" + string(m) + "(" + template.HTMLEscapeString(id) + "-->") //nolint:gosec // escaped
}

func (m marker) close() template.HTML { return template.HTML("<!--" + string(m) + ")-->") } //nolint:gosec // constant

// seen returns the placeholder in a page's HTML that is later replaced with the page's hash.
func (m marker) seen() string { return string(m) + "=" }

// fragment is a part of a page that is replaced as a whole.
type fragment struct {
	id   string
	own  string      // own is the fragment's HTML with a placeholder for each child fragment.
	html string      // html is the fragment's complete HTML, including its child fragments.
	all  []*fragment // all holds the child fragments.
}

// parse splits template output into its fragments. The marker comments are removed from the resulting HTML.
func (m marker) parse(text string) *fragment {
	f, _ := m.fragment("", text)
	return f
}

func (m marker) fragment(id, text string) (f *fragment, rest string) {
	f = &fragment{id: id}
	begin := "<!--" + string(m)
	var own, whole strings.Builder
	for {
		before, after, found := strings.Cut(text, begin)
		own.WriteString(before)
		whole.WriteString(before)
		if !found {
			text = ""
			break
		}
		name, after, _ := strings.Cut(after, "-->")
		text = after
		if name == ")" {
			break
		}
		var part *fragment
		part, text = m.fragment(name[1:], text)
		f.all = append(f.all, part)
		own.WriteString(begin + name)
		whole.WriteString(part.html)
	}
	f.own, f.html = own.String(), whole.String()
	return f, text
}

// hash returns a hash of the HTML of a page's child fragments.
func (f *fragment) hash() string {
	h := sha256.New()
	for _, part := range f.all {
		h.Write([]byte(part.html))
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// changed returns the outermost fragments that differ from those of an earlier version of the page.
func (f *fragment) changed(old *fragment) (out []*fragment) {
	switch {
	case f.html == old.html:
		return nil
	case f.own != old.own:
		return []*fragment{f}
	}
	// Both versions of the fragment have the same child fragments, because the fragment's own HTML is
	// unchanged and contains the IDs of its children.
	for i, part := range f.all {
		out = append(out, part.changed(old.all[i])...)
	}
	return out
}
