// Package testenv lets a test state what it needs besides Go: root, programs, kernel features, or a request to run.
package testenv

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// fullRunEnv is the environment variable that marks a full run, such as `make test-all`. A full run includes the tests
// that run only on request, and must not pass just because the machine cannot run its tests.
const fullRunEnv = "SHOAL_FULL_RUN"

// A Requirement returns nil if it is met. Otherwise, its error completes the sentence "This test needs ...".
type Requirement func() error

// Need ends the test at the first requirement that is not met. It skips the test with the reason, or fails the test
// in a full run.
func Need(t testing.TB, requirements ...Requirement) {
	t.Helper()
	for _, check := range requirements {
		err := check()
		if err == nil {
			continue
		}
		if isFullRun() && !errors.As(err, new(optionalError)) {
			t.Fatalf("needs %v (%s is set, so the test fails instead of being skipped)", err, fullRunEnv)
		}
		t.Skipf("needs %v", err)
	}
}

func isFullRun() bool { return os.Getenv(fullRunEnv) != "" }

// optionalError is the error of a requirement that skips the test even in a full run.
type optionalError struct{ error }

// Request is the requirement of end-to-end tests, stories, and other tests that start real servers. It is met in a full
// run, and if the user has chosen tests with -run or -bench. It is never met with -short.
func Request() error {
	if testing.Short() {
		return optionalError{errors.New("a run without -short")}
	}
	if isFullRun() || hasFlag("test.run") || hasFlag("test.bench") {
		return nil
	}
	return errors.New("a request: name the test with -run, or run make test-all")
}

func hasFlag(name string) bool { return flag.Lookup(name).Value.String() != "" }

// Root requires root with the right to mount and to create namespaces, which root in a container usually does not have.
func Root() error {
	if os.Geteuid() != 0 {
		return errors.New("root")
	}
	return Available("root with the right to create namespaces", tryNamespaces())()
}

// Programs requires programs in PATH, or at absolute paths.
func Programs(names ...string) Requirement {
	return func() error {
		for _, name := range names {
			if _, err := exec.LookPath(name); err != nil {
				return fmt.Errorf("the program %s", name)
			}
		}
		return nil
	}
}

// Available requires something that the test has just tried to use. The requirement is met if err is nil.
func Available(what string, err error) Requirement {
	return func() error {
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		return nil
	}
}

// Variant requires a property in which supported machines differ, and which no installation can provide, such as the
// processor or an optional kernel feature. No machine has all variants, so even a full run skips the test.
func Variant(what string, present bool) Requirement {
	return func() error {
		if !present {
			return optionalError{errors.New(what)}
		}
		return nil
	}
}
