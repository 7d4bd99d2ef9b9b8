package dockerfile

import (
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

// checkUnambiguous refuses an instruction in which an older engine could find more than this package does.
func checkUnambiguous(n *parser.Node) error {
	for _, h := range n.Heredocs {
		if readsAsInstructions(h) {
			return unchecked("a here-document that consists of Dockerfile instructions", "end it with EOF, put it into a file")
		}
	}
	return nil
}

// readsAsInstructions reports whether an engine that does not recognize a here-document could run its lines. Usually,
// such an engine fails at an unknown instruction, at the latest at the delimiter, before it builds anything.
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
			return true // it may begin a here-document that hides the delimiter
		}
		isContinued = strings.HasSuffix(line, `\`)
	}
	return true
}
