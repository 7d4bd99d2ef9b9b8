package api

import "strings"

// Stack says which stack an object belongs to. Every rule that names stacks (tokens, roles, policies, quotas and the
// names of objects) asks a Stack, so that they all treat previews in the same way. store.View.Stack returns one.
type Stack struct {
	Name      string // as in StackLabel; "" for an object without a stack
	PreviewOf string // the real stack; "" unless this is a preview
}

// IsPreview reports whether the stack is a preview of another one.
func (s Stack) IsPreview() bool { return s.PreviewOf != "" }

// Names returns the names under which rules apply to the stack: its own and, for a preview, that of its real stack.
func (s Stack) Names() []string {
	if s.IsPreview() {
		return []string{s.Name, s.PreviewOf}
	}
	return []string{s.Name}
}

// Matches reports whether a pattern for the names of stacks covers the stack. A preview is covered together with its
// real stack. Its own name counts only if the pattern has PreviewSeparator: shop-* means shop-eu, and not shop--pr-42.
func (s Stack) Matches(pattern string) bool {
	if s.Name == "" {
		return false
	}
	if !s.IsPreview() {
		return Matches(pattern, s.Name)
	}
	return Matches(pattern, s.PreviewOf) || strings.Contains(pattern, PreviewSeparator) && Matches(pattern, s.Name)
}

// AsPreview returns the stack that a name would mean if it were a preview. It is for decisions that cannot look the
// preview up: on nodes, and before it exists. If no preview can have the name, the result is an ordinary stack.
func AsPreview(name string) Stack {
	i := strings.LastIndex(name, PreviewSeparator)
	if i <= 0 || !ValidPreviewName(name[i+len(PreviewSeparator):]) {
		return Stack{Name: name}
	}
	return Stack{Name: name, PreviewOf: name[:i]}
}
