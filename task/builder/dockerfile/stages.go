package dockerfile

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

const scratch = "scratch"

// file is a parsed Dockerfile.
type file struct {
	isClassic  bool              // the engine uses the classic builder
	args       map[string]string // the build arguments of the request
	globalArgs []*parser.Node    // ARG instructions before the first stage
	globals    variables
	stages     []*stage
	byName     map[string]*stage
}

type stage struct {
	from         *parser.Node
	instructions []*parser.Node
	name         string
	platform     string
	base         string
	baseError    error  // error from expanding the base image or platform; reported only if the stage is needed
	parent       *stage // the earlier stage that this stage is based on; nil if the base is an image
	isNeeded     bool

	// The following fields are set while the stage is rewritten.
	variables variables
	triggers  []*parser.Node
}

var (
	stageName    = lazyregexp.New(`^[a-z][a-z0-9_.-]*$`)
	platformName = lazyregexp.New(`^[\w./-]*$`)
)

func parse(ctx context.Context, r *api.BuildRequest, isClassic bool) (*file, error) {
	parsed, err := parser.Parse(strings.NewReader(r.Dockerfile))
	if err != nil {
		return nil, fmt.Errorf("parse the Dockerfile: %w", err)
	}
	f := &file{isClassic: isClassic, args: r.Args, globals: platformVariables(r), byName: map[string]*stage{}}
	for _, n := range parsed.AST.Children {
		if err := cmp.Or(ctx.Err(), f.add(n)); err != nil {
			return nil, atLine(n, err)
		}
	}
	if len(f.stages) == 0 {
		return nil, errors.New("the Dockerfile has no FROM instruction")
	}
	return f, nil
}

func (f *file) add(n *parser.Node) error {
	switch {
	case !isInstruction(n.Value):
		return fmt.Errorf("unknown instruction: %s", n.Value)
	case keyword(n) == command.From:
		return f.addStage(n)
	case len(f.stages) > 0:
		s := f.stages[len(f.stages)-1]
		s.instructions = append(s.instructions, n)
	case keyword(n) == command.Arg:
		f.globalArgs = append(f.globalArgs, n)
		f.declare(f.globals, n)
	default:
		return fmt.Errorf("%s comes before the first FROM instruction", n.Value)
	}
	return nil
}

func isInstruction(word string) bool {
	_, ok := command.Commands[strings.ToLower(word)]
	return ok
}

func (f *file) addStage(n *parser.Node) error {
	s := &stage{from: n}
	words := arguments(n)
	switch {
	case len(words) == 3 && strings.EqualFold(words[1], "as") && stageName().MatchString(strings.ToLower(words[2])):
		s.name = strings.ToLower(words[2])
	case len(words) != 1:
		return errors.New("expected FROM IMAGE or FROM IMAGE AS NAME, with a name of letters, digits and _.- that begins with a letter")
	}
	s.base, s.baseError = f.globals.expand(words[0])
	for _, flag := range n.Flags {
		value, ok := strings.CutPrefix(flag, "--platform=")
		if !ok {
			return fmt.Errorf("unknown flag of FROM: %s", flag)
		}
		platform, err := f.globals.expand(value)
		if !platformName().MatchString(platform) {
			return fmt.Errorf("invalid platform %q", platform)
		}
		s.platform = platform
		s.baseError = cmp.Or(s.baseError, err)
	}
	s.parent = f.byName[strings.ToLower(s.base)]
	f.stages = append(f.stages, s)
	if s.name != "" {
		f.byName[s.name] = s
	}
	return nil
}

func (s *stage) fromLine(base string) string {
	line := "FROM "
	if s.platform != "" {
		line += "--platform=" + s.platform + " "
	}
	line += base
	if s.name != "" {
		line += " AS " + s.name
	}
	return line
}

func (s *stage) platformOr(fallback string) string { return cmp.Or(s.platform, fallback) }

// markNeeded marks the stages that the engine builds for a target.
func (f *file) markNeeded(target string) error {
	last := f.stages[len(f.stages)-1]
	if target != "" {
		last = f.byName[strings.ToLower(target)]
	}
	if last == nil {
		return fmt.Errorf("target stage %q could not be found", target)
	}
	f.mark(last)
	for i := 0; f.isClassic && f.stages[i] != last; i++ {
		f.mark(f.stages[i])
	}
	return nil
}

func (f *file) mark(s *stage) {
	if s == nil || s.isNeeded {
		return
	}
	s.isNeeded = true
	f.mark(s.parent)
	for _, n := range s.instructions {
		for _, from := range fromsOf(n) {
			f.mark(f.findStage(from))
		}
	}
}

// findStage returns the build stage with the given name or number, or nil if there is none.
func (f *file) findStage(from string) *stage {
	if i, err := strconv.Atoi(from); err == nil && i >= 0 && i < len(f.stages) {
		return f.stages[i]
	}
	return f.byName[strings.ToLower(from)]
}

// imagesOf returns the images from which a Dockerfile instruction copies or mounts files.
func (f *file) imagesOf(in *stage, n *parser.Node) (images []string) {
	for _, from := range fromsOf(n) {
		named := f.findStage(from)
		// Docker's classic builder can refer only to stages that it has already built.
		isStage := named != nil && (!f.isClassic || named.from.StartLine < in.from.StartLine)
		if from != "" && from != scratch && !isStage {
			images = append(images, from)
		}
	}
	return images
}

// fromsOf returns the stages and images that an instruction names in its --from and --mount flags. Engines do
// not expand variables in these names.
func fromsOf(n *parser.Node) (froms []string) {
	for _, flag := range n.Flags {
		switch name, value, _ := strings.Cut(flag, "="); name {
		case "--from":
			froms = append(froms, value)
		case "--mount":
			fields, err := csv.NewReader(strings.NewReader(value)).Read()
			if err != nil {
				froms = append(froms, flag) // the malformed flag is later rejected as an invalid image name
			}
			for _, field := range fields {
				if key, from, _ := strings.Cut(field, "="); strings.EqualFold(key, "from") {
					froms = append(froms, from)
				}
			}
		}
	}
	return froms
}
