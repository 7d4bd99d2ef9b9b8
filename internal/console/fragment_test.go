package console

import (
	"strings"
	"testing"
)

func TestFragments(t *testing.T) {
	m := marker("0123456789abcdef")
	make := func(rows ...string) *fragment {
		var b strings.Builder
		b.WriteString("<main>" + string(m.open("table")) + "<table id=table>")
		for _, r := range rows {
			id, text, _ := strings.Cut(r, "=")
			b.WriteString(string(m.open(id)) + "<tr id=" + id + ">" + text + "</tr>" + string(m.close()))
		}
		b.WriteString("</table>" + string(m.close()) + "</main>")
		return m.parse(b.String())
	}
	old := make("a=1", "b=2")
	if want := "<main><table id=table><tr id=a>1</tr><tr id=b>2</tr></table></main>"; old.html != want {
		t.Errorf("the page is %s, want %s", old.html, want)
	}
	for _, c := range []struct {
		name string
		now  *fragment
		want string // IDs of the page fragments that are sent to the browser
	}{
		{"nothing", make("a=1", "b=2"), ""},
		{"a row", make("a=1", "b=3"), "b"},
		{"all rows", make("a=2", "b=3"), "a b"},
		{"a new row", make("a=1", "b=2", "c=3"), "table"},
		{"another order", make("b=2", "a=1"), "table"},
		{"a row is gone", make("a=1"), "table"},
	} {
		var got []string
		for _, f := range c.now.changed(old) {
			got = append(got, f.id)
			if strings.Contains(f.html, string(m)) {
				t.Errorf("%s: a mark is sent: %s", c.name, f.html)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s changed: %q is sent, want %q", c.name, got, c.want)
		}
	}
	if old.hash() != make("a=1", "b=2").hash() || old.hash() == make("a=1", "b=3").hash() {
		t.Error("the hash does not say whether a page has changed")
	}
}
