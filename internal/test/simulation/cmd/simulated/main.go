// Command simulated plays one story, and writes the result to file descriptor 3. It must be built with the
// tag faketime and run in new namespaces; cmd/simulate does both.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/matrix"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const resultDescriptor = 3

type options struct {
	dir, theme, storyFile string
	now                   int64
	seed                  uint64
	logLevel              zapcore.Level
	printOnly             bool
}

func main() {
	o := options{logLevel: zapcore.DPanicLevel}
	flag.StringVar(&o.dir, "dir", "", "an empty directory for the hosts' disks")
	flag.Int64Var(&o.now, "now", 0, "the real time, in seconds since 1970")
	flag.Uint64Var(&o.seed, "seed", 0, "play the story of this seed")
	flag.StringVar(&o.theme, "theme", "", "the area that the seed's story is mostly about")
	flag.StringVar(&o.storyFile, "story", "", "play the story in this file")
	flag.BoolVar(&o.printOnly, "print", false, "only report the story")
	flag.Var(&o.logLevel, "log", "the lowest level of the daemons' log lines in the trace")
	flag.Parse()
	useHugePages()
	result, err := run(o)
	if err == nil {
		err = json.NewEncoder(os.NewFile(resultDescriptor, "result")).Encode(result)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(o options) (story.Result, error) {
	all := areas.All()
	s, err := chooseStory(o, all)
	if err != nil || o.printOnly {
		return story.Result{Story: s.String()}, err
	}
	// The virtual clock starts in 2009. Files have real timestamps, so it must start at the real time instead.
	behind := time.Until(time.Unix(o.now, 0))
	if behind < 24*time.Hour {
		return story.Result{}, errors.New("the clock is not virtual: build this program with -tags faketime, and set -now")
	}
	time.Sleep(behind)
	w, err := world.New(world.Config{Seed: s.Seed, Dir: o.dir, LogLevel: o.logLevel})
	if err != nil {
		return story.Result{}, err
	}
	if matrix.IsCell(s) {
		// The clients and repairs of the other areas would wake a sleeping app, and hide what an operation leaves undone.
		all = []play.Area{matrix.New()}
	}
	err = play.Play(w, s, all)
	result := w.Result()
	result.Story = s.String()
	return result, err
}

func chooseStory(o options, all []play.Area) (story.Story, error) {
	if o.storyFile == "" {
		return play.Generate(o.seed, o.theme, all)
	}
	text, err := os.ReadFile(o.storyFile)
	if err != nil {
		return story.Story{}, err
	}
	return story.Parse(string(text))
}
