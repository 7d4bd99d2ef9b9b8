// Package points has the operations whose crash points are tested, and derives the story of each crash point. It does
// not import the daemon, so that cmd/simulate can use it.
package points

import (
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// These are the actions that a derived story depends on.
const (
	// CrashAction begins to count commits. With the argument "after", the leader is killed after that many commits.
	CrashAction = "crash-point"
	// ExpectAction names a part of the end state in its argument "part", and the required text in "is".
	ExpectAction = "expect-end"
)

// These are the keys in story.Result.Values by which the area reports to the command.
const (
	// CommitsValue is the number of commits since the step CrashAction.
	CommitsValue = "crashes: commits"
	// CrashedValue is set if the leader was killed.
	CrashedValue = "crashes: crashed"
	// RepairedValue is set if the operator's command failed because of the crash, so that the operator had to act.
	RepairedValue = "crashes: repaired"
	// EndStatePrefix is followed by the name of a part of the end state.
	EndStatePrefix = "end state: "
)

// DefaultDowntime is how long a killed daemon stays down. The other managers elect a leader in that time.
const DefaultDowntime = 2 * time.Second

//go:embed stories/*.story
var stories embed.FS

// Operation is a story with one operation, which follows the step CrashAction.
type Operation struct {
	// Name is the name of the file and the number of managers, as in "volume-move-3".
	Name  string
	Story story.Story
}

// Select returns the operations with the given names, or all operations if there are no names. A name without the
// number of managers selects all sizes of the cluster.
func Select(names []string) ([]Operation, error) {
	all, err := load()
	if err != nil || len(names) == 0 {
		return all, err
	}
	var selected []Operation
	for _, name := range names {
		found := slices.DeleteFunc(slices.Clone(all), func(o Operation) bool {
			return o.Name != name && o.Name[:strings.LastIndex(o.Name, "-")] != name
		})
		if len(found) == 0 {
			return nil, fmt.Errorf("there is no operation %s: see internal/test/simulation/areas/crashes/points/stories", name)
		}
		selected = append(selected, found...)
	}
	return selected, nil
}

// load returns each story with one manager and with three managers.
func load() (all []Operation, err error) {
	files, err := fs.Glob(stories, "stories/*.story")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := stories.ReadFile(file)
		if err != nil {
			return nil, err
		}
		s, err := story.Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		for _, managers := range []int{1, 3} {
			name := fmt.Sprint(strings.TrimSuffix(path.Base(file), ".story"), "-", managers)
			all = append(all, Operation{Name: name, Story: withManagers(s, managers)})
		}
	}
	return all, nil
}

// withManagers returns a story whose cluster has a number of managers. They take the places of workers.
func withManagers(s story.Story, managers int) story.Story {
	s.Steps = slices.Clone(s.Steps)
	size := s.Steps[0].Args
	workers := max(0, size.Int("managers")+size.Int("workers")-managers)
	s.Steps[0].Args = size.With("managers", managers).With("workers", workers)
	return s
}

// Baseline is what an operation does without a crash.
type Baseline struct {
	Commits int
	// EndState has the text of each part of the end state.
	EndState map[string]string
}

// BaselineOf returns the baseline in the result of an operation's story.
func BaselineOf(result story.Result) (Baseline, error) {
	b := Baseline{EndState: map[string]string{}}
	for key, text := range result.Values {
		if part, ok := strings.CutPrefix(key, EndStatePrefix); ok {
			b.EndState[part] = text
		}
	}
	b.Commits, _ = strconv.Atoi(result.Values[CommitsValue]) // A missing value is reported below.
	if b.Commits == 0 || len(b.EndState) == 0 {
		return b, fmt.Errorf("the story made no commit after its step %s, or has no end state", CrashAction)
	}
	return b, nil
}

// Point returns the story in which the leader is killed after a commit. The story includes the baseline's end state, so
// it can be replayed on its own.
func (o Operation) Point(commit int, downtime time.Duration, b Baseline) story.Story {
	s := o.Story
	s.Steps = slices.Clone(s.Steps)
	for i, step := range s.Steps {
		if step.Action == CrashAction {
			s.Steps[i].Args = step.Args.With("after", commit).With("for", downtime)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(b.EndState)) {
		s.Steps = append(s.Steps, story.Step{Action: ExpectAction, Args: story.NewArgs("part", part, "is", b.EndState[part])})
	}
	return s
}
