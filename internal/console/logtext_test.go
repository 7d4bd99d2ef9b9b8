package console

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLevelOf(t *testing.T) {
	for text, want := range map[string]level{
		`{"level":"info","msg":"level: error"}`:             infoLevel,
		`{"msg":"x","severity":"WARNING"}`:                  warnLevel,
		`{"level":50,"msg":"pino"}`:                         errorLevel,
		`{"level":20}`:                                      debugLevel,
		`{"msg":"no level"}`:                                0,
		`{"level":"info"`:                                   0, // truncated JSON
		`time="2026-01-02" level=warning msg="level=debug"`: warnLevel,
		`msg="a \" level=error" level=info`:                 infoLevel,
		// plain text that contains a key=value pair but is not logfmt
		`a=b set level=debug`:                                  0,
		`2026-01-02 15:04:05,123 [main] DEBUG app - started`:   debugLevel,
		`2026/01/02 15:04:05 [error] 7#7: *1 connect() failed`: errorLevel,
		`[notice] signal process started`:                      infoLevel,
		`warning: the queue is long`:                           warnLevel,
		// The line may be an error, and showing it is safer than hiding it.
		`INFO: connection refused`:                     errorLevel,
		`DEBUG ` + strings.Repeat("x", 100) + ` panic`: errorLevel,
		`listening on port 80`:                         0,
		`information about errors`:                     0,
		``:                                             0,
		`it is late in the line, ` + strings.Repeat("-", 64) + `WARN`: 0,
	} {
		if got := levelOf(text); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

// TestLongLine checks that truncating a long log line also drops the color codes in the truncated part.
func TestLongLine(t *testing.T) {
	shown := strings.Repeat("x", longestLine)
	line := logQuery{}.show(logEntry{text: shown + "yy\x1b[31mred\x1b[0m"}, "")
	if diff := cmp.Diff([]piece{{Text: shown}}, line.Pieces); diff != "" || line.More != 5 {
		t.Errorf("%d bytes more: %s", line.More, diff)
	}
}

func TestPieces(t *testing.T) {
	for _, c := range []struct {
		line, search string
		want         []piece
	}{
		{"plain <b>", "", []piece{{Text: "plain <b>"}}},
		{"", "", nil},
		{"\x1b[1;31mred\x1b[0m rest\x1b[K", "", []piece{{Text: "red", Style: "red bold"}, {Text: " rest"}}},
		{"\x1b[38;5;200mone\x1b[38;2;1;31;3m two\x1b[92m green", "", []piece{{Text: "one"}, {Text: " two"}, {Text: " green", Style: "green"}}},
		{"\x1b]0;title\atext\x1b]8;;http://x\x1b\\link", "", []piece{{Text: "textlink"}}},
		{"a\x1b", "", []piece{{Text: "a"}}},
		{"a\x1b[", "", []piece{{Text: "a"}}},
		{"tab\there\rbell\a", "", []piece{{Text: "tab\therebell"}}},
		{"\xff ü", "", []piece{{Text: "\uFFFD ü"}}},
		{"\x1b[33mab\x1b[0mcd", "BC?", nil},
		{"\x1b[33mab\x1b[0mcd bc", "bc", []piece{{Text: "a", Style: "yellow"}, {Text: "b", Style: "yellow", Found: true}, {Text: "c", Found: true}, {Text: "d "}, {Text: "bc", Found: true}}},
	} {
		q, err := parseLogQuery(map[string][]string{"q": {c.search}})
		if err != nil {
			t.Fatal(err)
		}
		e := logEntry{text: c.line}
		if !q.match(&e) {
			if c.want != nil {
				t.Errorf("%q does not match %q", c.line, c.search)
			}
			continue
		}
		if diff := cmp.Diff(c.want, q.show(e, "").Pieces); diff != "" {
			t.Errorf("%q: %s", c.line, diff)
		}
	}
}
