package cli

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestCommandsForSeveralClustersExist(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	for _, name := range slices.Concat(multiClusterListCommands, multiClusterSequentialCommands) {
		if cmd, _, _ := s.find(root, strings.Fields(name)); cmd.HelpName != "shoal "+name {
			t.Errorf("there is no command %q", name)
		}
	}
}
