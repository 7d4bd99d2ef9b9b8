package cli

import (
	"io"
	"strings"
	"testing"
)

func TestStaleCommandsExist(t *testing.T) {
	s := App{}.newInvocation(t.Context(), nil, io.Discard, io.Discard)
	root := s.commands()
	for _, name := range staleCommands {
		if found, _, _ := s.find(root, strings.Fields(name)); found.HelpName != "shoal "+name {
			t.Errorf("there is no command %q", name)
		}
	}
}
