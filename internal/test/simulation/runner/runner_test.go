package runner

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func fakeRunner(t *testing.T) Runner {
	t.Helper()
	testenv.Need(t, Namespaces)
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return Runner{Binary: binary}
}

func TestRunIsolatesTheChild(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:9")
	outcome, err := fakeRunner(t).Run(t.Context(), Request{Seed: 17, Theme: "mount", Log: "debug", Mutant: "lost-write"})
	if err != nil || len(outcome.Violations) > 0 {
		t.Fatal(err, outcome.Violations)
	}
	if outcome.Story != "seed 17\nmount\n" || outcome.Output != "hello\n" || outcome.Values["log"] != "debug" || outcome.CPU <= 0 {
		t.Errorf("unexpected outcome %+v", outcome)
	}
	env := outcome.Values["env"]
	if strings.Contains(env, "PROXY") || !strings.Contains(env, "GOMAXPROCS=1\n") || !strings.Contains(env, "SHOAL_MUTANT=lost-write") {
		t.Errorf("unexpected environment:\n%s", env)
	}
	for _, kind := range []string{"mnt", "net", "pid", "uts"} {
		own, err := os.Readlink("/proc/self/ns/" + kind)
		if child := outcome.Values["ns/"+kind]; err != nil || child == "" || child == own {
			t.Errorf("the child is in namespace %q, the test in %q (%v)", child, own, err)
		}
	}
	if outcome.Values["pid"] != "1" || strings.Contains(outcome.Values["mounts"], " shared:") {
		t.Errorf("the child has PID %s and these mounts:\n%s", outcome.Values["pid"], outcome.Values["mounts"])
	}
}

func TestRunReportsAChildWithoutResult(t *testing.T) {
	for _, test := range []struct {
		action  string
		limits  Runner
		checker string
		want    []string
	}{
		{action: "panic", checker: Crash, want: []string{"panic: broken invariant", "runner.fakeAction"}},
		{action: "typo", checker: Exit, want: []string{"exit status 1", `no action "typo"`}},
		{action: "spin", limits: Runner{CPULimit: 200 * time.Millisecond}, checker: Hang, want: []string{"more than 200ms of CPU time", "runner.fakeAction"}},
		{action: "block", limits: Runner{StallLimit: 600 * time.Millisecond}, checker: Hang, want: []string{"no progress for 600ms", "syscall.Pause"}},
	} {
		t.Run(test.action, func(t *testing.T) {
			t.Parallel()
			runner := test.limits
			runner.Binary = fakeRunner(t).Binary
			outcome, err := runner.Run(t.Context(), Request{Seed: 3, Theme: test.action})
			if err != nil {
				t.Fatal(err)
			}
			violation, found := outcome.Find(test.checker)
			if !found || outcome.Story != "seed 3\n"+test.action+"\n" {
				t.Fatalf("unexpected result %+v", outcome.Result)
			}
			for _, want := range test.want {
				if !strings.Contains(violation.Message, want) {
					t.Errorf("%q is missing in:\n%s", want, violation.Message)
				}
			}
			if strings.Contains(violation.Message, "gopark") || strings.Contains(violation.Message, "+0x") {
				t.Errorf("the message has waiting goroutines or code offsets:\n%s", violation.Message)
			}
		})
	}
}

func TestRunPlaysAGivenStory(t *testing.T) {
	for text, violations := range map[string]int{"seed 4\nmount\n": 0, "seed 4\npanic\n": 1} {
		outcome, err := fakeRunner(t).Run(t.Context(), Request{Story: text})
		if err != nil || outcome.Story != text || len(outcome.Violations) != violations {
			t.Errorf("%q: got %+v, %v", text, outcome.Result, err)
		}
	}
}

func TestRunErrors(t *testing.T) {
	if _, err := fakeRunner(t).Run(t.Context(), Request{Theme: "unknown"}); err == nil || !strings.Contains(err.Error(), `no theme "unknown"`) {
		t.Errorf("unknown theme: got %v", err)
	}
	if _, err := (Runner{Binary: t.TempDir() + "/missing"}).Run(t.Context(), Request{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing binary: got %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := fakeRunner(t).Run(ctx, Request{Theme: "block"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("canceled: got %v", err)
	}
}

func TestWatchdogTellsStalledFromStarved(t *testing.T) {
	for name, test := range map[string]struct {
		cpuPerSample time.Duration
		activeThread int
		isHung       bool
	}{
		"stalled, with a monitor thread that wakes up": {cpuPerSample: time.Millisecond, isHung: true},
		"waiting for a CPU":                            {cpuPerSample: time.Millisecond, activeThread: 7},
		"busy between the samples":                     {cpuPerSample: 100 * time.Millisecond},
	} {
		w := watchdog{cpuLimit: DefaultCPULimit, stallLimit: DefaultStallLimit}
		reason := ""
		for i := 1; i <= 3*samplesPerWindow && reason == ""; i++ {
			reason = w.evaluate(sample{cpu: time.Duration(i) * test.cpuPerSample, activeThread: test.activeThread})
		}
		if (reason != "") != test.isHung {
			t.Errorf("%s: got reason %q", name, reason)
		}
	}
}

func TestStripPlaybackHeaders(t *testing.T) {
	// The time in this header contains the marker.
	const header = "\x00\x00PB" + "\x11\x22\x00\x00PB\x33\x44" + "\x00\x00\x00\x02"
	if got := stripPlaybackHeaders([]byte("plain " + header + "a " + header + "b\n" + header[:7])); got != "plain a b\n" {
		t.Errorf("got %q", got)
	}
}
