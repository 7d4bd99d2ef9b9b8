package command

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func TestAddParagraph(t *testing.T) {
	for _, c := range []struct {
		width      int
		text, want string
	}{
		{0, "one  two three", "-> one  two three\n"},
		{10, "one two three", "-> one two\n   three\n"},
		{10, `run "shoal node ls", then wait`, "-> run\n   \"shoal node ls\",\n   then\n   wait\n"},
		{10, `one "two three`, "-> one\n   \"two\n   three\n"},
		{1, "/a/long/path", "-> /a/long/path\n"},
		{10, "100% \x1b", "-> 100%\n   \\x1b\n"},
	} {
		var p format.Page
		AddParagraph(&p, c.width, "-> ", c.text)
		if p.String() != c.want {
			t.Errorf("%q in %d columns: got %q, want %q", c.text, c.width, p.String(), c.want)
		}
	}
}
