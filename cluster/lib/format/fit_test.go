package format

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func failedTasks(width int) Table {
	return Table{
		Headers: map[string]string{"ID": "ID", "Name": "NAME", "Image": "IMAGE", "State": "STATE", "Error": "ERROR", "Ports": "PORTS"},
		Default: `{{.ID}}\t{{.Name}}\t{{.Image}}\t{{.State}}\t{{.Error}}\t{{.Ports}}`,
		Rows: []Row{
			{"ID": "aaaaaaaaaaaa", "Name": "商店.1", "Image": "web:1", "State": "Running", "Error": "", "Ports": ""},
			{
				"ID": "bbbbbbbbbbbb", "Name": "web.2", "Image": "registry.example.com/acme/web:2", "State": "Pending",
				"Error": "no suitable node (insufficient memory on 3 nodes)", "Ports": "",
			},
		},
		Width: width, Optional: []string{"Image", "ID"}, Wrapped: "Error",
	}
}

func printed(t *testing.T, table Table, how string) string {
	t.Helper()
	var out strings.Builder
	if err := table.Write(&out, how); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestFit(t *testing.T) {
	for width, want := range map[int]string{
		100: `
ID            NAME    IMAGE                            STATE    ERROR
aaaaaaaaaaaa  商店.1  web:1                            Running
bbbbbbbbbbbb  web.2   registry.example.com/acme/web:2  Pending  no suitable node (insufficient
                                                                memory on 3 nodes)
`,
		60: `
ID            NAME    IMAGE                          STATE
aaaaaaaaaaaa  商店.1  web:1                          Running
bbbbbbbbbbbb  web.2   registry.examp…com/acme/web:2  Pending
    ERROR: no suitable node (insufficient memory on 3 nodes)
`,
		40: `
ID            NAME    STATE
aaaaaaaaaaaa  商店.1  Running
bbbbbbbbbbbb  web.2   Pending
    ERROR: no suitable node
    (insufficient memory on 3 nodes)
(--no-trunc also shows IMAGE)
`,
	} {
		if got := "\n" + printed(t, failedTasks(width), ""); got != want {
			t.Errorf("at %d columns:%swant:%s", width, got, want)
		}
	}
}

func TestLongNamesLeaveRoom(t *testing.T) {
	table := Table{
		Headers: map[string]string{"Stack": "STACK", "Name": "SERVICE", "Health": "HEALTH"}, Default: `{{.Stack}}\t{{.Name}}\t{{.Health}}`,
		Rows: []Row{{"Stack": "customer-portal--pr-1234", "Name": "customer-portal--pr-1234_worker", "Health": "failing"}}, Width: 60,
	}
	if got := printed(t, table, ""); !strings.HasSuffix(got, "_worker  failing\n") {
		t.Errorf("the health is hidden:\n%s", got)
	}
}

func TestFitChangesOnlyWhatItMust(t *testing.T) {
	for _, how := range []string{"table", `table {{.Image}}\t{{.Error}}`, "json", "{{.Error}}"} {
		if got, want := printed(t, failedTasks(30), how), printed(t, failedTasks(0), how); got != want {
			t.Errorf("--format %s: got %q, want %q", how, got, want)
		}
	}
	// A table that fits is Docker's table, except that the two wide characters need less padding.
	want := strings.Replace(printed(t, failedTasks(0), ""), "商店.1  ", "商店.1", 1)
	if got := printed(t, failedTasks(200), ""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestFitAnyText checks that no line is too wide and that the error is complete, also in a table of several clusters.
func TestFitAnyText(t *testing.T) {
	text := func(pieces ...string) *rapid.Generator[string] {
		word := rapid.Custom(func(t *rapid.T) string {
			return strings.Repeat(rapid.SampledFrom(pieces).Draw(t, "piece"), rapid.IntRange(1, 30).Draw(t, "times"))
		})
		return rapid.Map(rapid.SliceOfN(word, 0, 6), func(words []string) string { return strings.Join(words, "") })
	}
	rapid.Check(t, func(t *rapid.T) {
		table := failedTasks(rapid.IntRange(minTable, 200).Draw(t, "width"))
		for _, field := range []string{"ID", "Name", "Image", "State", "Ports"} {
			table.Rows[1][field] = text("a", " ", "店", "e\u0301", "👩\u200d💻", "\t", "\n", "\x1b").Draw(t, field)
		}
		reason := text("错", " ", "x").Draw(t, "reason")
		table.Rows[1]["Error"] = reason
		var one, all Collector
		var out strings.Builder
		if err := table.Write(&one, ""); err != nil {
			t.Fatal(err)
		}
		all.Add(&one, "Context", "prod")
		if err := all.Flush(&out); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(out.String(), "\n") {
			if Width(line) > table.Width || !utf8.ValidString(line) || strings.ContainsAny(line, "\t\x1b") {
				t.Fatalf("bad line %q", line)
			}
		}
		if strings.Count(out.String(), "错") != strings.Count(reason, "错") {
			t.Fatalf("the error is incomplete:\n%s", &out)
		}
	})
}

func TestRaw(t *testing.T) {
	created := time.Date(2026, 1, 2, 4, 4, 5, 6, time.FixedZone("", 3600))
	table := Table{Rows: []Row{{"Raw": Raw{"SizeBytes": uint64(1 << 40), "CreatedAt": Timestamp(created), "EndedAt": Timestamp(time.Time{})}}}}
	for how, want := range map[string]string{
		"json":                     `{"Raw":{"CreatedAt":"2026-01-02T03:04:05Z","EndedAt":null,"SizeBytes":1099511627776}}` + "\n",
		"table {{.Raw.SizeBytes}}": "SIZEBYTES\n1099511627776\n",
	} {
		if got := printed(t, table, how); got != want {
			t.Errorf("%s: got %q, want %q", how, got, want)
		}
	}
}
