package visible

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "",
		"web.1":                 "web.1",
		`C:\new "x" $HOME`:      `C:\new "x" $HOME`,
		"Jürgens-Ärger 数据库 テスト": "Jürgens-Ärger 数据库 テスト",
		"👩\u200d💻 é (e + ´)":    "👩\u200d💻 é (e + ´)",
		"می\u200cخواهم":         "می\u200cخواهم",
		"a\x1b[2Jb":             `a\x1b[2Jb`,
		"a\nb\tc\rd\x00":        `a\nb\tc\rd\x00`,
		"\x7f":                  `\u007f`,
		"\u009b31m":             `\u009b31m`,
		"\x9b31m":               `\x9b31m`,
		"\xe2\x80":              `\xe2\x80`,
		"exe.\u202egpj":         `exe.\u202egpj`,
		"\u2066x\u2069\u200f":   `\u2066x\u2069\u200f`,
		"a\u2028b\u2029":        `a\u2028b\u2029`,
		"\ufffd":                "\ufffd",
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	if got := Lines("a\tb\n\r\x1b"); got != "a\tb\n\\r\\x1b" {
		t.Errorf("%q", got)
	}
}

func TestSprintf(t *testing.T) {
	if got, want := Sprintf("%-4s|%*s|%d|%v|%q|%x\n", "a\n", 3, "b", 7, []string{"\x1b"}, "\x1b", []byte{10}), "a\\n  |  b|7|[\\x1b]|\"\\x1b\"|0a\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestWriter checks that the output does not depend on how the input is split into writes.
func TestWriter(t *testing.T) {
	const text = "ü数👩‍💻\n\t\x1b\u009b\x80\xe2\x82x\xf0"
	for _, r := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
		var out bytes.Buffer
		w := NewWriter(&out)
		if _, err := io.Copy(w, r); err != nil {
			t.Fatal(err)
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		if out.String() != Lines(text) {
			t.Errorf("%q, want %q", out.String(), Lines(text))
		}
		if Raw(w) != io.Writer(&out) || Raw(&out) != io.Writer(&out) {
			t.Error("Raw returns another writer")
		}
	}
}

func FuzzText(f *testing.F) {
	f.Add("a\n\x1b\xff\u202e")
	f.Fuzz(func(t *testing.T, s string) {
		got := Text(s)
		if !utf8.ValidString(got) || strings.ContainsFunc(got, IsControl) || Text(got) != got {
			t.Errorf("%q became %q", s, got)
		}
	})
}
