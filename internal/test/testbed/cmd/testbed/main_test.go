package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestUpOutsideCheckout(t *testing.T) {
	if err := checkCheckout(t.Context()); err != nil {
		t.Errorf("in the checkout: %v", err)
	}
	t.Chdir(t.TempDir())
	for flags, want := range map[string]string{
		"--images":                "not in a checkout of shoal",
		"--images=false --daemon": "cannot find the shoal binary",
	} {
		// Pass an invalid number of hosts, so that no testbed is created even if the check under test is missing.
		err := app().RunContext(t.Context(), strings.Fields("testbed up --hosts 0 "+flags))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("up %s: got %v, want %q", flags, err, want)
		}
	}
}

// TestReport checks that every failure prints an error message, except for a command run by "testbed exec",
// which prints its own message.
func TestReport(t *testing.T) {
	var out strings.Builder
	if code := report(&out, exitCode(3)); code != 3 || out.Len() > 0 {
		t.Errorf("a command on a host: exit code %d, message %q", code, &out)
	}
	failed := fmt.Errorf("build the image: %w", exec.Command("false").Run())
	if code := report(&out, failed); code != 1 || !strings.Contains(out.String(), "build the image") {
		t.Errorf("a helper program: exit code %d, message %q", code, &out)
	}
}
