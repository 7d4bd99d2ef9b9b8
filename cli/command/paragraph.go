package command

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// unbreakable matches a word and the spaces before it. Text in double quotes is one word, so that a command can be copied.
var unbreakable = lazyregexp.New(` *(?:"[^"]*"|[^ ])+`)

// AddParagraph adds a label and a text to a page. Text beyond width continues on indented lines. A width of 0 means no limit.
func AddParagraph(p *format.Page, width int, label, text string) {
	if width == 0 {
		p.Line("%s%s", label, text)
		return
	}
	line := label
	for i, word := range unbreakable().FindAllString(visible.Sprintf("%s", text), -1) {
		if i > 0 && format.Width(line+word) > width {
			p.Line("%s", line)
			line, word = strings.Repeat(" ", format.Width(label)), strings.TrimLeft(word, " ")
		}
		line += word
	}
	p.Line("%s", line)
}
