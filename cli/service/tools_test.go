package service

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestParsePortPair(t *testing.T) {
	for text, want := range map[string]portPair{"80": {80, 80}, "8080:80/tcp": {8080, 80}, ":80": {0, 80}} {
		if got, err := parsePortPair(text); err != nil || got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "80:", "65536", "65536:80", "http", "53/udp", "1:2:3"} {
		if _, err := parsePortPair(text); err == nil || !strings.Contains(err.Error(), `"`+text+`"`) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSplitCopyArgument(t *testing.T) {
	for argument, want := range map[string]string{"web.1:/a:b": "web.1 /a:b", "./a:b": " ./a:b", "/a:b": " /a:b", "dir/a:b": " dir/a:b", "-": " -"} {
		if task, path := splitCopyArgument(argument); task+" "+path != want {
			t.Errorf("%s: task %q, path %q", argument, task, path)
		}
	}
}

func TestExecCommandLine(t *testing.T) {
	for args, want := range map[string]string{"ls -- a": "ls -- a", "-- ls -- a": "ls -- a", "--": "", "-it -- sh": ""} {
		if got, err := execCommandLine(strings.Fields(args)); strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", args, got, err)
		}
	}
}

func TestExecSuggestsDebug(t *testing.T) {
	for output, want := range map[string]bool{
		`OCI runtime exec failed: exec failed: unable to start container process: exec: "sh": executable file not found in $PATH`: true,
		"sh: nosuch: not found": false,
	} {
		var frames bytes.Buffer
		_ = api.WriteFrame(&frames, api.FrameStdout, []byte(output))
		_ = api.WriteFrameJSON(&frames, api.FrameResult, api.ExecResult{ExitCode: 127})
		x := &execution{CLI: &command.CLI{Out: io.Discard}, options: api.ExecOptions{Cmd: []string{"sh"}}}
		exit, _ := errors.AsType[command.ExitError](x.show(t.Context(), "web", &frames))
		if exit.Code != 127 || strings.Contains(exit.Msg, "'shoal debug web'") != want {
			t.Errorf("%s: %#v", output, exit)
		}
	}
}
