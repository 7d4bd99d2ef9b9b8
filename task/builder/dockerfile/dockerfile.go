// Package dockerfile restricts the addresses that the Docker engine connects to when it builds the Dockerfile
// of a caller with limited permissions.
//
// Engines differ in how they parse a Dockerfile and expand its variables. The engine therefore does not get
// the original text. It gets a Dockerfile that is generated from the checked result, with one line per
// instruction and with literal image names and sources.
package dockerfile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Base is the base image of a build stage.
type Base struct {
	Ref     string // the image reference, with a digest if the image has one
	Env     []string
	OnBuild []string
}

// Node is the cluster node that runs a build. Its methods return an error for an address that the build is
// not allowed to connect to.
type Node interface {
	// Base returns a base image, and pulls the image if necessary.
	Base(ctx context.Context, image, platform string) (Base, error)
	// CheckImage checks that the build may use an image from which the engine only copies or mounts files.
	CheckImage(ctx context.Context, image, platform string) error
	// Relay returns the URL of the download relay from which the engine fetches the content of the given URL.
	Relay(url string) (string, error)
	// RepositoryImage fetches a git repository, and returns the name of an image that has its files.
	RepositoryImage(ctx context.Context, r Repository) (string, error)
}

// Restrict checks the Dockerfile of a build request from a caller with limited permissions, and returns the
// Dockerfile to send to the engine. isClassic is set for Docker's classic builder, which also builds stages
// that the target does not need.
func Restrict(ctx context.Context, r *api.BuildRequest, node Node, isClassic bool) (string, error) {
	if r.Limit.Outbound == nil {
		return r.Dockerfile, checkStacksOnly(ctx, r, isClassic)
	}
	header, err := checkedDirectives(r)
	if err != nil {
		return "", err
	}
	f, err := parse(ctx, r, isClassic)
	if err != nil {
		return "", err
	}
	if err := f.markNeeded(r.Target); err != nil {
		return "", err
	}
	w := &rewriter{file: f, request: r, node: node}
	for i, directive := range header {
		w.write(i+1, directive)
	}
	for _, arg := range f.globalArgs {
		w.writeInstruction(arg, arg.Original)
	}
	for _, s := range f.stages {
		if err := w.writeStage(ctx, s); err != nil {
			return "", err
		}
	}
	return w.text.String(), nil
}

// checkStacksOnly checks only that a Dockerfile uses no images of other stacks. It applies to callers with
// the host-network privilege. Such a caller may use a BuildKit frontend with a different syntax, so a file
// that cannot be parsed is passed to the engine unchecked.
func checkStacksOnly(ctx context.Context, r *api.BuildRequest, isClassic bool) error {
	for _, frontend := range frontends(r) {
		if err := checkName(frontend, r.Limit.Stacks); err != nil {
			return fmt.Errorf("syntax: %w", err)
		}
	}
	f, _ := parse(ctx, r, isClassic)
	if f == nil {
		return ctx.Err()
	}
	for _, s := range f.stages {
		if s.parent == nil {
			if err := checkName(s.base, r.Limit.Stacks); err != nil {
				return atLine(s.from, err)
			}
		}
		for _, n := range s.instructions {
			for _, image := range f.imagesOf(s, n) {
				if err := checkName(image, r.Limit.Stacks); err != nil {
					return atLine(n, err)
				}
			}
		}
	}
	return nil
}

// rewriter generates the restricted Dockerfile that is sent to the engine.
type rewriter struct {
	*file
	request *api.BuildRequest
	node    Node
	text    strings.Builder
	lines   int
}

// write adds text at its original line, so that the engine's errors have the right line numbers.
func (w *rewriter) write(line int, text string) {
	text = strings.Repeat("\n", max(0, line-1-w.lines)) + text + "\n"
	w.lines += strings.Count(text, "\n")
	w.text.WriteString(text)
}

// writeInstruction writes the text of an instruction, preceded by the instruction's comment that configures
// build checks, if there is one.
func (w *rewriter) writeInstruction(n *parser.Node, text string) {
	if i := slices.IndexFunc(n.PrevComment, checkComment().MatchString); i >= 0 {
		w.write(n.StartLine-1, "# "+n.PrevComment[i])
	}
	w.write(n.StartLine, text)
}

func (w *rewriter) writeStage(ctx context.Context, s *stage) error {
	if !s.isNeeded { // write an unused stage as an empty stage, which needs no image and keeps the stage numbers unchanged
		w.writeInstruction(s.from, s.fromLine(scratch))
		return nil
	}
	base, err := w.beginStage(ctx, s)
	if err != nil {
		return atLine(s.from, err)
	}
	w.writeInstruction(s.from, s.fromLine(base))
	for _, n := range s.instructions {
		text, err := w.instruction(ctx, s, n)
		if err != nil {
			return atLine(n, err)
		}
		w.writeInstruction(n, text)
	}
	return nil
}

// beginStage initializes the variables of a stage from its base image or parent stage, and returns the name
// to use for that base in the FROM line.
func (w *rewriter) beginStage(ctx context.Context, s *stage) (string, error) {
	switch {
	case s.baseError != nil:
		return "", s.baseError
	case s.parent != nil:
		s.variables = maps.Clone(s.parent.variables)
		for _, trigger := range s.parent.triggers {
			w.declare(s.variables, trigger)
		}
		return s.parent.name, nil
	case s.base == scratch:
		s.variables = variables{}
		return scratch, nil
	}
	if err := checkReference(s.base, w.request.Limit.Stacks); err != nil {
		return "", err
	}
	base, err := w.node.Base(ctx, s.base, s.platformOr(w.request.Platform))
	if err != nil {
		return "", err
	}
	s.variables = variablesOf(base.Env)
	for _, text := range base.OnBuild {
		trigger, err := parseTrigger(text)
		if err != nil {
			return "", fmt.Errorf("image %s: %w", s.base, err)
		}
		w.declare(s.variables, trigger)
	}
	return base.Ref, nil
}

// instruction checks an instruction other than FROM, and returns its text for the engine.
func (w *rewriter) instruction(ctx context.Context, s *stage, n *parser.Node) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if err := checkUnambiguous(n); err != nil {
		return "", err
	}
	for _, image := range w.imagesOf(s, n) {
		if err := checkReference(image, w.request.Limit.Stacks); err != nil {
			return "", err
		}
		if err := w.node.CheckImage(ctx, image, s.platformOr(w.request.Platform)); err != nil {
			return "", err
		}
	}
	switch keyword(n) {
	case command.Add:
		return rewriteAdd(ctx, n, s.variables, w.node)
	case command.Onbuild:
		if n.Next == nil || len(n.Next.Children) == 0 {
			break // the engine reports the empty ONBUILD instruction as an error
		}
		trigger := n.Next.Children[0]
		if err := checkTrigger(trigger); err != nil {
			return "", err
		}
		s.triggers = append(s.triggers, trigger)
	}
	w.declare(s.variables, n)
	return withHeredocs(n), nil
}

func keyword(n *parser.Node) string { return strings.ToLower(n.Value) }

func arguments(n *parser.Node) (words []string) {
	for word := n.Next; word != nil; word = word.Next {
		words = append(words, word.Value)
	}
	return words
}

func withHeredocs(n *parser.Node) string {
	lines := []string{n.Original}
	for _, h := range n.Heredocs {
		lines = append(lines, h.Content+h.Name)
	}
	return strings.Join(lines, "\n")
}

func atLine(n *parser.Node, err error) error {
	return fmt.Errorf("line %d of the Dockerfile: %w", n.StartLine, err)
}

// uncheckableFeatureError returns the error that rejects a Dockerfile feature with which the engine could connect to
// arbitrary addresses.
func uncheckableFeatureError(feature, instead string) error {
	return fmt.Errorf("%s requires the %s privilege, because shoal cannot check which addresses the engine would connect to: "+
		"%s, or ask an administrator for --allow %[2]s", feature, api.PrivilegeHostNetwork, instead)
}

// checkUnambiguous rejects a Dockerfile instruction in which an older engine could find additional
// instructions that this package does not see.
func checkUnambiguous(n *parser.Node) error {
	for _, h := range n.Heredocs {
		if readsAsInstructions(h) {
			return uncheckableFeatureError("a here-document that consists of Dockerfile instructions", "end it with EOF, put it into a file")
		}
	}
	return nil
}

// readsAsInstructions reports whether an engine without here-document support could run the lines of a
// here-document as Dockerfile instructions. Usually such an engine fails before it builds anything, because
// it finds an unknown instruction, at the latest at the here-document's delimiter.
func readsAsInstructions(h parser.Heredoc) bool {
	isContinued := false
	for line := range strings.Lines(h.Content + h.Name) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		first := strings.Fields(line)[0]
		if !isContinued && !isInstruction(first) && !strings.HasSuffix(first, `\`) {
			return false
		}
		if strings.Contains(line, "<") {
			return true // the line may start another here-document that hides the delimiter
		}
		isContinued = strings.HasSuffix(line, `\`)
	}
	return true
}

// With "# check=error=true", every warning from BuildKit's build checks fails the build. Rewriting a
// Dockerfile must therefore not cause new warnings.

// rewrittenRules lists the BuildKit build checks that a rewritten Dockerfile can fail even though the
// original passes. The rewritten file has literal platform values, and writes FROM and ADD in upper case.
const rewrittenRules = "ConsistentInstructionCasing,FromPlatformFlagConstDisallowed"

// checkComment matches a comment that configures the build checks for the next instruction.
var checkComment = lazyregexp.New(`^check\s*=\s*[\w=,;]+$`)

// skipRewrittenRules adds rewrittenRules to the skipped checks in the value of a Dockerfile's "check" directive.
func skipRewrittenRules(directive string) string {
	options := strings.Split(directive, ";")
	for i, option := range options {
		name, rules, _ := strings.Cut(option, "=")
		if strings.TrimSpace(name) != "skip" {
			continue
		}
		if strings.TrimSpace(rules) != "all" {
			options[i] += "," + rewrittenRules
		}
		return strings.Join(options, ";")
	}
	return directive + ";skip=" + rewrittenRules
}
