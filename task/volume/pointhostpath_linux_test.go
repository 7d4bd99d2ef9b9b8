package volume

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

func TestPointReplacesNoHostPathThatOthersUse(t *testing.T) {
	// hold starts a process that has a file of the directory open.
	hold := func(t *testing.T, dir string, mode int) {
		file, err := os.OpenFile(filepath.Join(dir, "file"), mode|os.O_CREATE, 0o644)
		must(t, err)
		sleep := exec.CommandContext(t.Context(), "sleep", "1000")
		sleep.ExtraFiles = []*os.File{file}
		must(t, sleep.Start(), file.Close())
		t.Cleanup(func() { _ = sleep.Wait() }) // The end of the test kills the process.
	}
	for name, c := range map[string]struct {
		prepare func(t *testing.T, e *engine, dir string)
		want    string
	}{
		"a task": {prepare: func(_ *testing.T, e *engine, dir string) {
			e.users[dir] = []task.VolumeUser{{Name: "shop_db.1", TaskID: "t", Writes: true}}
		}},
		"a reader on the host": {prepare: func(t *testing.T, _ *engine, dir string) { hold(t, dir, os.O_RDONLY) }},
		"a writer on the host": {want: "(sleep) of the host", prepare: func(t *testing.T, _ *engine, dir string) { hold(t, dir, os.O_WRONLY) }},
		"a standalone container": {want: "written by container sync", prepare: func(_ *testing.T, e *engine, dir string) {
			e.users[dir] = []task.VolumeUser{{Name: "sync", Writes: true}}
		}},
		"a link to a directory of the host": {want: "belongs to the host", prepare: func(t *testing.T, _ *engine, dir string) {
			must(t, os.Remove(dir), os.Symlink("/etc", dir))
		}},
		"the directory of Docker": {want: "contains Docker's directory", prepare: func(t *testing.T, e *engine, dir string) {
			must(t, os.Remove(dir), os.Symlink(filepath.Dir(e.dir), dir))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			a, e := newAgent(t)
			dir := t.TempDir()
			e.users = map[string][]task.VolumeUser{}
			c.prepare(t, e, dir)
			job := api.VolumeJob{Kind: api.JobRestore, Volumes: []api.JobVolume{{Name: "shop_db", HostPath: dir}}}
			err := a.checkPointPaths(t.Context(), job)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v, want %q", err, c.want)
			}
		})
	}
}
