package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// quotes lists numbers that appear on two documentation pages. The capture group of each pattern matches the number.
var quotes = []struct{ page, quote, source, figure string }{
	{"README.md", `make test .*\(at most (\d+) minutes`, "internal/test/README.md", "`make test` .* \\| at most (\\d+) minutes"},
	{"README.md", `engines ([\d.]+ to \d+) are tested`, "docs/reference/compatibility.md", `engines \| ([\d.]+ to \d+)\.`},
	{"README.md", `the next write succeeds after ([\d.]+) s`, "docs/benchmarks.md", `leader's daemon killed .*? \| ([\d.]+) \|`},
	{"README.md", `host fails, that takes ([\d.]+) s`, "docs/benchmarks.md", `leader's host lost, .*? \| ([\d.]+) \|`},
	{"README.md", `run elsewhere after ([\d.]+) s`, "docs/benchmarks.md", `its tasks run elsewhere \| ([\d.]+) \|`},
	{"README.md", `(\d+) MB of memory`, "docs/benchmarks.md", `with one route \| (\d+) MB`},
	{"README.md", `([\d.]+) times as many small requests`, "docs/benchmarks.md", `([\d.]+) times as many as nginx`},
}

// TestQuotes checks that documentation pages that repeat a number agree on its value.
func TestQuotes(t *testing.T) {
	find := func(page, pattern string) string {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(pattern).FindSubmatch(text)
		if found == nil {
			t.Fatalf("%s has no %q", page, pattern)
		}
		return string(found[1])
	}
	for _, q := range quotes {
		if quote, figure := find(q.page, q.quote), find(q.source, q.figure); quote != figure {
			t.Errorf("%s says %s, and %s says %s", q.page, quote, q.source, figure)
		}
	}
}
