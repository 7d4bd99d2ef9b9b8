package git

import "testing"

func TestParseAuthor(t *testing.T) {
	for commit, want := range map[string]string{
		"tree 1\nauthor Ann Lee <ann@example.com> 1 +0000\ncommitter Bob <bob@example.com> 1 +0000\n\nFix": "Ann Lee",
		"tree 1\n\nFix\nauthor Eve <eve@example.com>":                                                      "",
	} {
		if got := parseAuthor([]byte(commit)); got != want {
			t.Errorf("%q: got %q, want %q", commit, got, want)
		}
	}
}
