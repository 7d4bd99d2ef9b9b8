package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// tracedLines is how much of the trace a failing story shows.
const tracedLines = 150

// notReached lists the endpoints, labels and leader jobs that no story reaches, each with the reason. A job counts
// as reached when it has committed a transaction.
var notReached = map[string]string{
	"endpoint: MoveToWireGuard":           "Simulated hosts have no kernel with WireGuard.",
	"endpoint: TaskProcesses":             "Simulated engines have no process table. The end-to-end test of shoal compose uses real ones.",
	"endpoint: SignalTask":                "It changes nothing in the store. The end-to-end test of shoal compose signals a real process.",
	"endpoint: ContentStatus":             "Only managers of the last release call it.",
	"endpoint: DownloadBinary":            "Only curl calls it, and it reads nothing from the store. TestConsoleDomain downloads the real binary.",
	"endpoint: ManagerAddresses":          "Only logins call it, and simulated commands use the sockets of their hosts.",
	"endpoint: DeploymentAttempts":        "Only commands that take their stack from the folder call it, and simulated commands name their stacks.",
	"service label: shoal.dropped-mounts": "It only prevents a refusal. The cells refuse-dropped-mount of the matrix play it.",
	"job: move to WireGuard":              "Simulated hosts have no kernel with WireGuard.",
	"cluster label: shoal.addresses":      "Simulated hosts have no network interfaces, so the cluster refuses every floating IP.",
	"job: floating IPs":                   "Simulated hosts have no network interfaces, so the cluster refuses every floating IP.",
	"endpoint: MakeRestorePoint":          "Only one-off commands and builds call it. The deployments of the stories reach its operation without HTTP.",
	"job: gossip keys":                    "The job acts after 24 hours, and a story that long costs too much CPU time.",
	"job: unused image verdicts":          "The job acts after 30 days, and a story that long costs too much CPU time.",
	"job: IPv6 subnets":                   "The job acts only on a network whose IPv6 was turned off before an election.",
	"job: data migration":                 "All simulated hosts run this code. The tests of package migration interrupt the job on recorded data.",
	"job: route domains":                  "The job never commits. The action try-route checks the certificates for its domains.",
	"job: unused project files":           "The job never commits. The tests of package contentapi check what it removes.",
	"job: usage reports":                  "The job never commits. The action service-load makes the autoscaler use its reports.",
}

// TestStories plays the fixed stories. None may break a guarantee, and together they must reach every endpoint, label
// and leader job, so that a new feature has to join the simulation.
func TestStories(t *testing.T) {
	player := runner.ForTest(t)
	files, err := filepath.Glob("testdata/stories/*.story")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no stories: %v", err)
	}

	var mu sync.Mutex
	reached := map[string]int{}
	passed := 0
	t.Run("play", func(t *testing.T) {
		for _, file := range files {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".story"), func(t *testing.T) {
				t.Parallel()
				outcome := play(t, player, file)
				mu.Lock()
				defer mu.Unlock()
				passed++
				for name, count := range outcome.Reached {
					reached[name] += count
				}
			})
		}
	})
	t.Run("coverage", func(t *testing.T) {
		if passed < len(files) {
			t.Skip("needs the results of all stories")
		}
		for _, problem := range coverageProblems(reached, notReached) {
			t.Error(problem)
		}
	})
}

// play plays the story in a file, and ends the test if the story breaks a guarantee.
func play(t *testing.T, player runner.Runner, file string) runner.Outcome {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	outcome, err := player.Run(t.Context(), runner.Request{Story: string(text)})
	if err != nil {
		t.Fatal(err)
	}
	if len(outcome.Violations) == 0 {
		t.Logf("%s simulated with %s of CPU time", outcome.Simulated.Round(time.Second), outcome.CPU)
		return outcome
	}
	for _, violation := range outcome.Violations {
		t.Error(violation)
	}
	t.Logf("the end of the trace:\n%s\n%s", strings.Join(outcome.Trace[max(0, len(outcome.Trace)-tracedLines):], "\n"), outcome.Output)
	t.Fatalf("to play the story again, run in internal/test/simulation: go run ./cmd/simulate -trace -replays 10 -story %s", file)
	return outcome
}

// coverageProblems compares the counts of all stories with a list of exceptions. What must be reached has a count, even if it is 0.
func coverageProblems(reached map[string]int, exceptions map[string]string) (problems []string) {
	for name, count := range reached {
		if count == 0 && exceptions[name] == "" {
			problems = append(problems, name+": no story reaches it: use it in an action in areas/, and add the action to a tour in testdata/stories")
		}
	}
	for name := range exceptions {
		switch count, exists := reached[name]; {
		case !exists:
			problems = append(problems, name+": no longer exists: remove it from notReached")
		case count > 0:
			problems = append(problems, name+": a story now reaches it: remove it from notReached")
		}
	}
	slices.Sort(problems)
	return problems
}

func TestCoverageProblems(t *testing.T) {
	reached := map[string]int{"used": 2, "excused": 0, "forgotten": 0, "joined": 1}
	problems := coverageProblems(reached, map[string]string{"excused": "reason", "joined": "reason", "removed": "reason"})
	want := []string{"forgotten: no story reaches", "joined: a story now reaches", "removed: no longer exists"}
	if !slices.EqualFunc(problems, want, strings.HasPrefix) {
		t.Errorf("got the problems %q, want %q", problems, want)
	}
}
