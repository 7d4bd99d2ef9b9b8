package docker

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestRuntimeLimit(t *testing.T) {
	proc := fstest.MapFS{"sys/fs/nr_open": {Data: []byte("1048576\n")}}
	start := func(pid, name, user, pids string, hard int) {
		proc[pid+"/comm"] = &fstest.MapFile{Data: []byte(name + "\n")}
		proc[pid+"/status"] = &fstest.MapFile{Data: fmt.Appendf(nil, "Uid:\t%s\t0\t0\t0\nNSpid:\t%s\n", user, pids)}
		proc[pid+"/limits"] = &fstest.MapFile{Data: fmt.Appendf(nil, "Max processes  5  6  processes\nMax open files  7  %d  files\n", hard)}
	}
	limit := &RuntimeLimit{Proc: proc}
	want := func(what string, hard int64) {
		t.Helper()
		if got := limit.MaxOpenFiles(); got != hard {
			t.Errorf("%s: the limit is %d, want %d", what, got, hard)
		}
	}
	start("10", "dockerd", "0", "10", 100)
	start("11", "containerd", "1000", "11", 100)
	start("12", "containerd", "0", "12\t1", 100)
	want("without the host's containerd", 0)

	start("20", "containerd", "0", "20", 1073741816)
	want("above the kernel's maximum", 1048576)

	delete(proc, "20/comm")
	start("30", "containerd", "0", "30", 524288)
	start("31", "containerd", "0", "31", 65536)
	want("after a restart, with two instances", 65536)
}

func TestDefaultOpenFiles(t *testing.T) {
	for hard, want := range map[int64]string{
		0: "[]", 4096: "[nofile=4096:4096]", 524288: "[nofile=524288:524288]", 1048576: "[nofile=524288:1048576]",
	} {
		if got := fmt.Sprint(withOpenFiles(nil, hard)); got != want {
			t.Errorf("with the hard limit %d: %s, want %s", hard, got, want)
		}
	}
}
