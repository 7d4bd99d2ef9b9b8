package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestTutorial runs the commands of docs/getting-started/tutorial.md in order, and compares their output with the
// page. The hosts already have Docker and shoal, and no sshd, so the test joins them itself instead of running
// "shoal node add". TestPackageTutorial runs that command, too.
func TestTutorial(t *testing.T) {
	t.Parallel()
	steps := tutorialSteps(t)
	bed := swarmOf(t, 3, 0, testbed.WithoutImages())
	importPublicImages(t, bed.Hosts()...)
	folder := exampleProject(t, bed.Host(0), "shop")
	bucket := tutorialBucket(t, bed)
	bucket.prepareForRaceDetector(t, bed.Host(0))
	exports := bucket.exports()
	for _, step := range steps[1:] {
		step.follow(t, bed, func(command string) testbed.Result { return folder.Shell(exports + command) })
	}
	contains(t, folder.Shoal("token", "create", "--role", "view", "early").Stderr, "The API port is closed")
	refused(t, folder.Shoal("swarm", "update", "--api-port", "2377"), "between nodes")
	contains(t, testbed.Must(t, folder.Shoal("swarm", "update", "--api-port", "2376")), bed.Host(0).IP.String()+":2376")
	testbed.Must(t, folder.Shoal("swarm", "update", "--api-port", "0"))
	contains(t, testbed.Must(t, folder.Shoal("token", "create", "--role", "view", "--format", "json", "late")), `"Secret":"`, `"Host":""`)
	deployFromCI(t, bed, folder)
}

// TestPackageTutorial runs the whole tutorial over SSH, on machines that have neither Docker nor shoal.
func TestPackageTutorial(t *testing.T) {
	steps := tutorialSteps(t)
	b := newSSHBed(t, 3, testbed.MakeBareSystem)
	testbed.Must(t, b.laptop.Run("", "ln", "-s", b.binary, "bin/shoal"))
	folder := exampleProject(t, b.Host(0), "shop")
	exports := tutorialBucket(t, b.Bed).exports()
	shell := func(command string) testbed.Result {
		return b.laptop.Run("", "env", "--chdir", folder.Dir, "sh", "-c", exports+command)
	}
	steps[0].follow(t, b.Bed, shell)
	importPublicImages(t, b.machines[0].Host, b.machines[1].Host, b.machines[2].Host)
	for _, step := range steps[1:] {
		step.follow(t, b.Bed, shell)
	}
}

// tutorialStep is a command from the tutorial, with the output that the tutorial shows below it.
type tutorialStep struct {
	host    string // The host is empty for the reader's own machine.
	command string
	output  string
}

var (
	consoleBlock = regexp.MustCompile("(?ms)^```console\n(.*?)^```$")
	shellPrompt  = regexp.MustCompile(`^(?:\$|(\w+)#) (.*)\n`)
	// These commands change nothing, so they are repeated until the cluster has reached the expected state.
	readOnlyCommand = regexp.MustCompile(`^(shoal (\w+ )?(ls|ps|logs)\b|curl [^?]*$)`)
)

// tutorialSteps returns the commands of the tutorial. The first one creates the cluster.
func tutorialSteps(t *testing.T) (steps []tutorialStep) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/getting-started/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range consoleBlock.FindAllStringSubmatch(string(page), -1) {
		for line := range strings.Lines(block[1]) {
			if m := shellPrompt.FindStringSubmatch(line); m != nil {
				steps = append(steps, tutorialStep{host: m[1], command: m[2]})
			} else if n := len(steps); n > 0 {
				steps[n-1].output += line
			}
		}
	}
	if len(steps) < 10 || !strings.HasPrefix(steps[0].command, "shoal node add ") {
		t.Fatalf("want shoal node add and at least nine more commands, got %q", steps)
	}
	return steps
}

// follow runs the command in the reader's shell. It must succeed, and print what the page shows.
func (s tutorialStep) follow(t *testing.T, bed *testbed.Bed, shell func(string) testbed.Result) {
	t.Helper()
	if s.host != "" {
		s.powerOff(t, bed)
		return
	}
	began := time.Now()
	var result testbed.Result
	attempt := func() error {
		result = shell(s.command)
		if result.Err() == nil && !s.matches(result.Stdout) {
			return fmt.Errorf("$ %s\n%s\nThe page has:\n%s", s.command, result.Stdout, s.output)
		}
		return result.Err()
	}
	if readOnlyCommand.MatchString(s.command) {
		testbed.Eventually(t, patience, attempt)
	} else if err := attempt(); err != nil {
		t.Fatal(err)
	}
	t.Logf("$ %s (%.1f s)\n%s%s", s.command, time.Since(began).Seconds(), result.Stdout, result.Stderr)
}

// powerOff crashes the step's host instead of running poweroff, which could affect the real machine.
func (s tutorialStep) powerOff(t *testing.T, bed *testbed.Bed) {
	t.Helper()
	if s.command != "poweroff -ff" {
		t.Fatalf("%s# %s: the test supports only poweroff on a host", s.host, s.command)
	}
	h, err := bed.Lookup(s.host)
	if err == nil {
		err = h.LinkDown()
	}
	if err != nil {
		t.Fatal(err)
	}
	do(t, h.Crash)
}

// matches reports whether an output has the words that the page shows. On the page, "..." stands for any text.
func (s tutorialStep) matches(output string) bool {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	var parts []string
	for part := range strings.SplitSeq(s.output, "...") {
		parts = append(parts, regexp.QuoteMeta(words(part)))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(words(output))
}
