// Command released runs the end-to-end tests of the last release, unchanged, against the binary in SHOAL_BIN. Those
// tests stand for the programs that users have written against that release, so each failure is a break, unless
// accepted.txt says why it is not. The command needs root, and a clone with the whole history.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	var s suite
	pattern := flag.String("run", "", "run only the tests that match this regular expression (default all)")
	flag.DurationVar(&s.timeout, "timeout", 2*time.Hour, "fail if the tests take longer")
	flag.IntVar(&s.parallel, "parallel", runtime.NumCPU()+3, "number of tests that run at the same time")
	flag.Parse()
	if err := check(s, *pattern); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func check(s suite, pattern string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	accepted, err := parseAccepted(acceptedText)
	if err != nil {
		return err
	}
	// Without the variable, the tests would build the release itself, and prove nothing.
	if os.Getenv("SHOAL_BIN") == "" {
		return errors.New("SHOAL_BIN is not set: set it to the binary to test, or run make test-released")
	}
	s.binary, err = filepath.Abs(os.Getenv("SHOAL_BIN"))
	if err != nil {
		return err
	}
	s.dir, err = os.MkdirTemp("", "shoal-released-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(s.dir)) }()
	if err := s.checkOut(ctx); err != nil {
		return err
	}
	all, err := s.run(ctx, accepted, "-run", pattern)
	if err != nil {
		return err
	}
	problems, err := repeatWithoutAccepted(all, func(flags ...string) (*results, error) { return s.run(ctx, accepted, flags...) })
	if err != nil {
		return err
	}
	problems = append(problems, all.problems(pattern == "")...)
	slices.Sort(problems)
	problems = slices.Compact(problems)
	fmt.Println(all.summary())
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "\nFAIL: "))
	}
	return nil
}

// repeatWithoutAccepted returns the problems that accepted subtests have hidden. A test fails with any of its subtests, and
// may then leave out the later ones. So it is repeated until no further accepted subtest fails.
func repeatWithoutAccepted(first *results, run func(flags ...string) (*results, error)) (problems []string, _ error) {
	parents, leftOut := first.partlyAccepted()
	for len(parents) > 0 {
		fmt.Println("Repeating without the accepted subtests:", strings.Join(parents, ", "))
		rest, err := run("-run", exactPattern(parents), "-skip", exactPattern(leftOut))
		if err != nil {
			return nil, err
		}
		problems = append(problems, rest.problems(false)...)
		for name := range first.accepted {
			first.states[name] = cmp.Or(first.states[name], rest.states[name])
		}
		var subtests []string
		parents, subtests = rest.partlyAccepted()
		leftOut = append(leftOut, subtests...)
	}
	return problems, nil
}
