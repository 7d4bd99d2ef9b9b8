package testenv

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// recorder is a test that records how it has ended.
type recorder struct {
	testing.TB
	result string
}

func (r *recorder) Skipf(format string, args ...any) {
	r.result = "skip: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.result = "fail: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func setFlag(t *testing.T, name, value string) {
	set := func(value string) {
		if err := flag.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	before := flag.Lookup(name).Value.String()
	t.Cleanup(func() { set(before) })
	set(value)
}

func TestNeed(t *testing.T) {
	missing := Programs("sh", "no-such-program")
	for name, tt := range map[string]struct {
		requirement      Requirement
		full, run, bench string
		short            bool
		want             string
	}{
		"program":                     {requirement: Programs("sh"), want: "run"},
		"missing program":             {requirement: missing, want: "skip: needs the program no-such-program"},
		"missing program in full run": {requirement: missing, full: "1", want: "fail: needs the program no-such-program"},
		"error":                       {requirement: Available("XFS", errors.New("no device")), want: "skip: needs XFS: no device"},
		"variant":                     {requirement: Variant("amd64", true), want: "run"},
		"other variant in full run":   {requirement: Variant("amd64", false), full: "1", want: "skip: needs amd64"},
		"no request":                  {requirement: Request, want: "skip: needs a request"},
		"named test":                  {requirement: Request, run: "TestTutorial", want: "run"},
		"named benchmark":             {requirement: Request, bench: "GitPush", want: "run"},
		"full run":                    {requirement: Request, full: "1", want: "run"},
		"short full run":              {requirement: Request, full: "1", short: true, want: "skip: needs a run without -short"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(fullRunEnv, tt.full)
			setFlag(t, "test.run", tt.run)
			setFlag(t, "test.bench", tt.bench)
			setFlag(t, "test.short", fmt.Sprint(tt.short))
			test := &recorder{TB: t, result: "run"}
			var group sync.WaitGroup
			group.Go(func() { Need(test, Available("Go", nil), tt.requirement) })
			group.Wait()
			if !strings.HasPrefix(test.result, tt.want) {
				t.Errorf("got %q, want %q", test.result, tt.want)
			}
		})
	}
}
