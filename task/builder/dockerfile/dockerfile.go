// Package dockerfile restricts what the Dockerfile of a limited caller makes an engine connect to.
//
// Engines differ in how they parse a Dockerfile and expand its variables. So the engine does not get the text that
// was checked, but one that is written from the result: one line for each instruction, and literal images and sources.
package dockerfile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/parser"

	"shoal/internal/api"
)

// Base is an image that a stage begins with.
type Base struct {
	Ref     string // with a digest, if the image has one
	Env     []string
	OnBuild []string
}

// Node is the node that builds. Its methods fail for an address that the build may not reach.
type Node interface {
	// Base returns a base image, which it pulls if necessary.
	Base(ctx context.Context, image, platform string) (Base, error)
	// CheckImage checks an image that the engine takes only files from.
	CheckImage(ctx context.Context, image, platform string) error
	// Relay returns the URL from which the engine gets the content of another URL.
	Relay(url string) (string, error)
}

// Restrict returns the Dockerfile for a request with a limit. isClassic is set for the classic builder, which also
// builds the stages that the target does not need.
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

// checkStacksOnly checks the names of images for a caller with the host-network privilege. Such a caller may use
// frontends with another syntax, so a file that cannot be parsed is left to the engine.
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

// rewriter writes the Dockerfile that the engine gets.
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

// writeInstruction adds the text for an instruction, after its comment for the build checks.
func (w *rewriter) writeInstruction(n *parser.Node, text string) {
	if i := slices.IndexFunc(n.PrevComment, checkComment.MatchString); i >= 0 {
		w.write(n.StartLine-1, "# "+n.PrevComment[i])
	}
	w.write(n.StartLine, text)
}

func (w *rewriter) writeStage(ctx context.Context, s *stage) error {
	if !s.isNeeded { // an empty stage keeps the numbers of the others, and needs no image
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

// beginStage gives a stage the variables of its base, and returns the name by which the engine finds that base.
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
		return rewriteAdd(n, s.variables, w.node.Relay)
	case command.Onbuild:
		if n.Next == nil || len(n.Next.Children) == 0 {
			break // the engine reports it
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

// unchecked returns the error for a feature that could make the engine connect to any address.
func unchecked(feature, instead string) error {
	return fmt.Errorf("%s requires the %s privilege, because shoal cannot check which addresses the engine would connect to: "+
		"%s, or ask an administrator for --allow %[2]s", feature, api.PrivilegeHostNetwork, instead)
}
