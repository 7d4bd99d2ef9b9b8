package initprocess

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestIgnores(t *testing.T) {
	const term, asleep = 1 << 14, "61 0x0 0x0"
	statusText := func(state, pids string, caught, blocked uint64) string {
		return fmt.Sprintf("State:\t%s\nNSpid:\t%s\nSigBlk:\t%016x\nSigCgt:\t%016x\n", state, pids, blocked, caught)
	}
	ignoring := statusText("S (sleeping)", "812\t1", 0x10002, 0)
	for name, tt := range map[string]struct {
		status, call, cgroup, signal string
		want                         bool
	}{
		"no handler":           {ignoring, asleep, "0::/docker/abc", "SIGTERM", true},
		"a number":             {ignoring, asleep, "0::/docker/abc", "15", true},
		"a caught stop signal": {ignoring, asleep, "0::/docker/abc", "int", false},
		"an unknown signal":    {ignoring, asleep, "0::/docker/abc", "SIGRTMIN+3", false},
		"a handler":            {statusText("S", "812\t1", term, 0), asleep, "0::/docker/abc", "SIGTERM", false},
		"signalfd":             {statusText("S", "812\t1", 0, term), asleep, "0::/docker/abc", "SIGTERM", false},
		"sigwait":              {ignoring, fmt.Sprint(nativeSigwait, " 0x0"), "0::/docker/abc", "SIGTERM", false},
		"an unreadable call":   {ignoring, "", "0::/docker/abc", "SIGTERM", false},
		"a busy process":       {statusText("R (running)", "812\t1", 0, 0), "running", "0::/docker/abc", "SIGTERM", false},
		"not process 1":        {statusText("S", "812\t11", 0, 0), asleep, "0::/docker/abc", "SIGTERM", false},
		"the host's process 1": {statusText("S", "1", 0, 0), asleep, "0::/docker/abc", "SIGTERM", false},
		"another container":    {ignoring, asleep, "0::/docker/def", "SIGTERM", false},
		"it has exited":        {"", "", "0::/docker/abc", "SIGTERM", false},
	} {
		p := Process{containerID: "abc", files: fstest.MapFS{
			"status":  {Data: []byte(tt.status)},
			"syscall": {Data: []byte(tt.call)},
			"cgroup":  {Data: []byte(tt.cgroup)},
		}}
		if got := p.Ignores(tt.signal); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

func TestHasConnections(t *testing.T) {
	table := func(states ...string) *fstest.MapFile {
		text := "  sl  local_address rem_address   st\n"
		for _, state := range states {
			text += "   0: 0100007F:0050 0100007F:9C40 " + state + "\n"
		}
		return &fstest.MapFile{Data: []byte(text)}
	}
	for name, tt := range map[string]struct {
		files fstest.MapFS
		want  bool
	}{
		"listeners and closed sockets": {fstest.MapFS{"net/tcp": table("0A", "06"), "net/tcp6": table("0A")}, false},
		"no IPv6":                      {fstest.MapFS{"net/tcp": table()}, false},
		"established":                  {fstest.MapFS{"net/tcp": table("0A"), "net/tcp6": table("0A", "01")}, true},
		"unsent data":                  {fstest.MapFS{"net/tcp": table("04")}, true},
		"unreadable":                   {fstest.MapFS{}, true},
	} {
		if got := (Process{files: tt.files}).HasConnections(); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
