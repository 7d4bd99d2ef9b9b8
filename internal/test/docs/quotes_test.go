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
	{"README.md", `run elsewhere after ([\d.]+) s`, "docs/benchmarks.md", `until its tasks run again \| ([\d.]+) s`},
	{"README.md", `elsewhere after .*, ([\d.]+) times`, "docs/benchmarks.md", `until its tasks run again .* ([\d.]+) times better`},
	{"README.md", `replaced (\d+) times sooner`, "docs/benchmarks.md", `until its tasks run again .* (\d+)\.\d times better`},
	{"README.md", `the next write succeeds after ([\d.]+) s`, "docs/benchmarks.md", `until a write succeeds \| ([\d.]+) s`},
	{"README.md", `write succeeds after .*, ([\d.]+) times`, "docs/benchmarks.md", `until a write succeeds .* ([\d.]+) times better`},
	{"README.md", `interval is ([\d.]+) times`, "docs/benchmarks.md", `rolling update, with a health check .* ([\d.]+) times better`},
	{"README.md", `finishes (\d+) times sooner`, "docs/benchmarks.md", `rolling update, with a health check .* (\d+)\.\d times better`},
	{"README.md", `([\d.]+) times as much as in Docker Swarm`, "docs/benchmarks.md", `CPU time .*\*\*([\d.]+) times worse`},
	{"README.md", `([\d.]+) times as many small requests`, "docs/benchmarks.md", `64 persistent connections .* ([\d.]+) \|`},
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
