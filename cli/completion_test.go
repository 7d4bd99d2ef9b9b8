package cli

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestCompletionKnowsEveryCommand(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		var out bytes.Buffer
		if code := (App{}).Run(context.Background(), []string{"shoal", "completion", shell}, nil, &out, &out); code != 0 {
			t.Fatal(out.String())
		}
		s := App{}.newInvocation(t.Context(), nil, &out, &out)
		eachCommand(s.commands(), func(path string, c *cli.Command) {
			if !strings.Contains(out.String(), path) {
				t.Errorf("%s does not complete %q", shell, path)
			}
		})
		if !strings.Contains(out.String(), "publish-add") {
			t.Errorf("%s does not complete flags", shell)
		}
		if strings.Contains(out.String(), "external-ca") {
			t.Errorf("%s completes a hidden flag", shell)
		}
	}
}

func TestBashCompletion(t *testing.T) {
	testenv.Need(t, testenv.Programs("bash"))
	var script bytes.Buffer
	if code := (App{}).Run(context.Background(), []string{"shoal", "completion", "bash"}, nil, &script, &script); code != 0 {
		t.Fatal(script.String())
	}
	ran := filepath.Join(t.TempDir(), "ran") // This file exists only if completion executed a name as a shell command.
	for _, test := range []struct{ line, want string }{
		{"sw", "swarm"},
		{"service sc", "scale"},
		{"-H unix:///x node pro", "promote"},
		{"service update web --publish-", "--publish-add --publish-rm"},
		{"swarm join-token w", "worker"},
		{"service rm w", "web"},
		{"node rm ", "--drain --force --help web db host-1_a.test"},
	} {
		words := append([]string{"shoal"}, strings.Split(test.line, " ")...)
		quoted := "'" + strings.Join(words, "' '") + "'"
		program := script.String() + "\nshoal() { printf '%s\\n' web db host-1_a.test '$(touch " + ran + ")' '`touch " + ran + "`' 'a;b' 'a b' '*'; }\nCOMP_WORDS=(" + quoted + "); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _shoal; echo ${COMPREPLY[*]}"
		out, err := exec.Command("bash", "-c", program).CombinedOutput()
		if err != nil || strings.TrimSpace(string(out)) != test.want {
			t.Errorf("%q completes to %q, want %q (%v)", test.line, out, test.want, err)
		}
		if _, err := os.Stat(ran); err == nil {
			t.Fatalf("%q runs what a name contains", test.line)
		}
	}
}
