package main

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReport(t *testing.T) {
	const slow = `{"Action":"start","Package":"shoal/a"}
{"Action":"run","Package":"shoal/a","Test":"TestSlow"}
{"Action":"output","Package":"shoal/a","Test":"TestSlow","Output":"=== RUN   TestSlow\n"}
{"Action":"output","Package":"shoal/a","Test":"TestSlow","Output":"    a_test.go:1: all is well\n"}
{"Action":"output","Package":"shoal/a","Test":"TestSlow","Output":"--- PASS: TestSlow (7.50s)\n"}
{"Action":"pass","Package":"shoal/a","Test":"TestSlow","Elapsed":7.5}
`
	const passed = `{"Action":"output","Package":"shoal/a","Output":"PASS\n"}
{"Action":"output","Package":"shoal/a","Output":"ok  \tshoal/a\t7.6s\n"}
{"Action":"pass","Package":"shoal/a","Elapsed":7.6}
`
	const table = "\nThe slowest tests:\n    7.5s  shoal/a TestSlow\n"
	for _, tt := range []struct {
		name, in, out string
		failed        bool
	}{
		{name: "all passes", in: slow + passed, out: "ok  \tshoal/a\t7.6s\n" + table + "\n1 passed, 0 failed, 0 skipped\n"},
		{
			name: "all tests of a package are skipped",
			in: `{"Action":"output","Package":"shoal/a","Test":"TestX","Output":"    a_test.go:2: needs root\n"}
{"Action":"output","Package":"shoal/a","Test":"TestX","Output":"--- SKIP: TestX (0.00s)\n"}
{"Action":"skip","Package":"shoal/a","Test":"TestX"}
` + passed,
			out: "skip\tshoal/a\t7.6s\t(skipped: 1)\n\nThe slowest tests:\n    0.0s  shoal/a TestX\n" +
				"\nThe skipped tests:\nTestX: needs root\n\n0 passed, 0 failed, 1 skipped\n",
		},
		{name: "go test does not start", in: "FAIL\n", out: "FAIL\n\nThe slowest tests:\n\n0 passed, 1 failed, 0 skipped\n", failed: true},
		{
			name: "a test fails",
			in: slow + `{"Action":"output","Package":"shoal/a","Test":"TestX/y","Output":"    a_test.go:2: no\n"}
{"Action":"output","Package":"shoal/a","Test":"TestX/y","Output":"    --- FAIL: TestX/y (0.10s)\n"}
{"Action":"fail","Package":"shoal/a","Test":"TestX/y","Elapsed":0.1}
{"Action":"output","Package":"shoal/a","Test":"TestX","Output":"--- FAIL: TestX (0.20s)\n"}
{"Action":"fail","Package":"shoal/a","Test":"TestX","Elapsed":0.2}
{"Action":"output","Package":"shoal/a","Output":"FAIL\n"}
{"Action":"output","Package":"shoal/a","Output":"FAIL\tshoal/a\t7.9s\n"}
{"Action":"fail","Package":"shoal/a","Elapsed":7.9}
FAIL
`,
			out: "    a_test.go:2: no\n    --- FAIL: TestX/y (0.10s)\n--- FAIL: TestX (0.20s)\nFAIL\nFAIL\tshoal/a\t7.9s\nFAIL\n" +
				table + "    0.2s  shoal/a TestX\n\nThe failed tests said:\nTestX/y: a_test.go:2: no\n\n1 passed, 2 failed, 0 skipped\n",
			failed: true,
		},
		{
			name: "a test does not end",
			in: `{"Action":"output","Package":"shoal/b","Test":"TestX","Output":"panic: test timed out after 1s\n"}
{"Action":"output","Package":"shoal/b","Output":"FAIL\tshoal/b\t1.0s\n"}
{"Action":"fail","Package":"shoal/b","Elapsed":1}
FAIL
` + slow + passed,
			out:    "FAIL\tshoal/b\t1.0s\npanic: test timed out after 1s\nFAIL\nok  \tshoal/a\t7.6s\n" + table + "\n1 passed, 1 failed, 0 skipped\n",
			failed: true,
		},
		{
			name: "it does not compile",
			in: `{"ImportPath":"shoal/a","Action":"build-output","Output":"a.go:1: undefined: x\n"}
{"ImportPath":"shoal/a","Action":"build-fail"}
{"Action":"output","Package":"shoal/a","Output":"FAIL\tshoal/a [build failed]\n"}
{"Action":"fail","Package":"shoal/a","Elapsed":0,"FailedBuild":"shoal/a"}
FAIL`,
			out:    "a.go:1: undefined: x\nFAIL\tshoal/a [build failed]\nFAIL\n\nThe slowest tests:\n\n0 passed, 1 failed, 0 skipped\n",
			failed: true,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newReport()
			var out strings.Builder
			if err := r.read(strings.NewReader(tt.in), &out); err != nil {
				t.Fatal(err)
			}
			if out.String() != tt.out || r.failed != tt.failed {
				t.Errorf("failed %v, shown:\n%s\nwant failed %v, and:\n%s", r.failed, out.String(), tt.failed, tt.out)
			}
		})
	}
}

func TestProgressWhileTestsAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := strings.NewReader(`{"Action":"run","Package":"shoal/a","Test":"TestPaused"}
{"Action":"pause","Package":"shoal/a","Test":"TestPaused"}
{"Action":"run","Package":"shoal/a","Test":"TestLong"}
{"Action":"pass","Package":"shoal/a","Test":"TestLong/first"}
`)
		silence, end := io.Pipe()
		time.AfterFunc(progressInterval+time.Second, func() { end.Close() })
		var out strings.Builder
		if err := newReport().read(io.MultiReader(events, silence), &out); err != nil {
			t.Fatal(err)
		}
		if want := "... \t15s, 1 finished, running TestLong\n"; !strings.HasPrefix(out.String(), want) {
			t.Errorf("got %q, want it to start with %q", out.String(), want)
		}
	})
}

func TestCausesKeepTheStartOfLongMessages(t *testing.T) {
	got := causes("TestX", []string{
		"    a_test.go:2: h1:\n", "        one\n", "        two\n", "        three\n", "        four\n",
		"    a_test.go:3: short\n",
		"    testing.go:9: the log of h1:\n", "        started\n",
	})
	want := "TestX: a_test.go:2: h1:\n        one\n        two\n        three\nTestX: a_test.go:3: short\n"
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
