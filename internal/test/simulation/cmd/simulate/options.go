package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

const usage = `Usage:
  simulate [-seeds N | -for DURATION] [flags]   Play new seeds, and shrink the stories that fail
  simulate -seed N [flags]                      Play one seed
  simulate -story FILE [flags]                  Play a story from a file
  simulate mutants [NAME...] [flags]            Check that the simulation finds past bugs
  simulate crashes [NAME...] [flags]            Kill the leader after each commit of an operation
  simulate matrix [CELL...] [flags]             Play every operation with every setting, or cells such as drain/ha, drain or 'restore-*/ha'
  simulate build [-mutants] -o FILE             Build the binary for -bin

The exit code is 1 if a story failed or too few mutants were found, and 2 for other errors.

Flags:
`

const (
	commandSeeds   = "seeds"
	commandReplay  = "replay"
	commandMutants = "mutants"
	commandCrashes = "crashes"
	commandMatrix  = "matrix"
	commandBuild   = "build"
)

const (
	defaultSeeds  = 20
	defaultShrink = 2 * time.Minute
)

type options struct {
	command string

	binary   string
	outDir   string
	theme    string
	first    uint64
	parallel int
	cpuLimit time.Duration
	shrink   time.Duration

	// These options are for playing seeds and stories.
	seeds      int
	duration   time.Duration
	stopAfter  int
	seed       uint64
	storyFile  string
	replays    int
	mutant     string
	log        string
	trace      bool
	reached    bool
	printStory bool

	// names has the mutants, operations or cells that a command is limited to.
	names []string

	// These options are for the mutants command.
	limit time.Duration
	need  int

	// downtime is how long the crashes command keeps a killed daemon down.
	downtime time.Duration

	// These options are for the build command.
	output      string
	withMutants bool
}

func takesNames(command string) bool {
	return command == commandMutants || command == commandCrashes || command == commandMatrix
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	o := options{command: commandSeeds}
	if len(args) > 0 && (takesNames(args[0]) || args[0] == commandBuild) {
		o.command = args[0]
		args = args[1:]
	}
	flags := o.defineFlags()
	// The flag package stops at the first name, but flags may also follow the names.
	for len(args) > 0 {
		err := flags.Parse(args)
		if errors.Is(err, flag.ErrHelp) {
			fmt.Fprint(stderr, usage)
			flags.SetOutput(stderr)
			flags.PrintDefaults()
		}
		if err != nil {
			return o, err
		}
		args = flags.Args()
		if len(args) > 0 {
			o.names = append(o.names, args[0])
			args = args[1:]
		}
	}
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	o.setDefaults(given)
	return o, o.validate(given)
}

func (o *options) defineFlags() *flag.FlagSet {
	flags := flag.NewFlagSet("simulate", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	if o.command == commandBuild {
		flags.StringVar(&o.output, "o", "", "Write the binary to this `file`")
		flags.BoolVar(&o.withMutants, "mutants", false, "Include all mutants")
		return flags
	}
	flags.StringVar(&o.binary, "bin", "", "Use this `file` from 'simulate build' instead of building the simulation")
	flags.StringVar(&o.outDir, "out", "bin/simulation", "Save failing stories and their traces in this `directory`")
	flags.Uint64Var(&o.first, "first", 0, "Start with this `seed` (default random; for the matrix, 1)")
	flags.IntVar(&o.parallel, "parallel", runtime.NumCPU(), "Play this many stories at a time")
	flags.DurationVar(&o.cpuLimit, "cpu-limit", runner.DefaultCPULimit, "Report a story that uses more CPU time as a hang")
	if o.command != commandMutants {
		flags.StringVar(&o.log, "log", "", "Add the daemons' logs of this `level` to the trace (default info for new seeds)")
		flags.StringVar(&o.mutant, "mutant", "", "Switch on the mutant with this `name`")
	}
	if o.command == commandMatrix {
		flags.BoolVar(&o.trace, "trace", false, "Show the trace of each cell")
		return flags
	}
	if o.command == commandCrashes {
		flags.DurationVar(&o.downtime, "down", points.DefaultDowntime, "Restart the killed daemon after this long")
		return flags // A crash point is not shrunk, because its expected end state depends on all of its steps.
	}
	flags.StringVar(&o.theme, "theme", "", "Generate stories of this theme")
	flags.DurationVar(&o.shrink, "shrink", 0, "Shrink each failing story for this long (default 2m for new seeds, otherwise 0)")
	if o.command == commandMutants {
		flags.DurationVar(&o.limit, "limit", 10*time.Minute, "Search for each mutant for this long")
		flags.IntVar(&o.need, "need", 0, "Fail if fewer mutants are found (default all)")
		return flags
	}
	flags.IntVar(&o.seeds, "seeds", 0, fmt.Sprintf("Play this many seeds (default %d, unless -for is given)", defaultSeeds))
	flags.DurationVar(&o.duration, "for", 0, "Start new seeds for this long")
	flags.IntVar(&o.stopAfter, "stop-after", 0, "Start no more seeds after this many failures")
	flags.Uint64Var(&o.seed, "seed", 0, "Play only this seed")
	flags.StringVar(&o.storyFile, "story", "", "Play the story in this `file`")
	flags.IntVar(&o.replays, "replays", 1, "Play -seed or -story this many times")
	flags.BoolVar(&o.trace, "trace", false, "Show the trace of -seed or -story")
	flags.BoolVar(&o.printStory, "print", false, "Show the story of -seed without playing it")
	flags.BoolVar(&o.reached, "reached", false, "Show how often the stories reached each endpoint, label and job")
	return flags
}

func (o *options) setDefaults(given map[string]bool) {
	if given["seed"] || given["story"] {
		o.command = commandReplay
	}
	if !given["first"] && o.command != commandMatrix {
		// Nine digits are easy to copy, and two runs rarely overlap.
		o.first = rand.Uint64N(1e9)
	}
	if o.command != commandSeeds {
		return
	}
	if !given["shrink"] {
		o.shrink = defaultShrink
	}
	// A rare failure may not happen again in a replay, so its first trace must have the logs.
	if !given["log"] {
		o.log = "info"
	}
	if o.seeds == 0 && o.duration == 0 {
		o.seeds = defaultSeeds
	}
}

func (o *options) validate(given map[string]bool) error {
	switch {
	case len(o.names) > 0 && !takesNames(o.command):
		return fmt.Errorf("unexpected argument %q: see simulate -h", o.names[0])
	case o.command == commandBuild && o.output == "":
		return errors.New("the output file is missing: use -o FILE")
	case o.command == commandBuild:
		return nil
	case o.parallel < 1 || given["replays"] && o.replays < 1:
		return errors.New("-parallel and -replays must be at least 1")
	case min(o.seeds, o.stopAfter, o.need) < 0 || min(o.duration, o.shrink, o.limit, o.cpuLimit, o.downtime) < 0:
		return errors.New("counts and durations must not be negative")
	case given["story"] && o.storyFile == "":
		return errors.New("-story needs the name of a file")
	case given["story"] && (given["seed"] || given["theme"]):
		return errors.New("-story cannot be combined with -seed or -theme")
	case o.printStory && !given["seed"]:
		return errors.New("-print needs -seed")
	case o.command == commandReplay && (given["seeds"] || given["for"] || given["first"] || given["stop-after"]):
		return errors.New("-seeds, -for, -first and -stop-after cannot be combined with -seed or -story")
	case o.command == commandSeeds && (given["trace"] || given["replays"]):
		return errors.New("-trace and -replays need -seed or -story")
	}
	return nil
}
