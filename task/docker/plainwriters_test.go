package docker

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
)

func TestWritersOfAHostPath(t *testing.T) {
	parent := t.TempDir()
	data, link := filepath.Join(parent, "db"), filepath.Join(parent, "link")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(data, link); err != nil {
		t.Fatal(err)
	}
	bind := func(source, target string) container.MountPoint {
		return container.MountPoint{Type: mount.TypeBind, Source: source, Destination: target, RW: true}
	}
	s := &writerSurvey{own: container.Summary{Command: "db"}, bound: map[string]string{"bound": data}}
	for name, c := range map[string]struct {
		command string
		mount   container.MountPoint
		want    int
	}{
		"same path":                {"tool", bind(data, "/x"), 1},
		"symlink":                  {"tool", bind(link, "/x"), 1},
		"volume with o: bind":      {"tool", container.MountPoint{Type: mount.TypeVolume, Name: "bound", Source: "/engine/x", RW: true}, 1},
		"read-only":                {"db", container.MountPoint{Type: mount.TypeBind, Source: data}, 0},
		"similar name":             {"db", bind(data+"2", "/lib/db"), 0},
		"root":                     {"db", bind("/", "/host"), 0},
		"parent in a tool":         {"tool", bind(parent, "/host"), 0},
		"parent in the program":    {"db", bind(parent, "/host"), 1},
		"parent at the same place": {"other db", bind(parent, "/lib"), 1},
	} {
		other := container.Summary{Command: c.command, Mounts: []container.MountPoint{c.mount}}
		if got := s.writersOf(bind(data, "/lib/db"), []container.Summary{other}); len(got) != c.want {
			t.Errorf("%s: %d writers, want %d", name, len(got), c.want)
		}
	}
}

func TestRanBeside(t *testing.T) {
	at := func(hour int) time.Time { return time.Time{}.Add(time.Duration(hour) * time.Hour) }
	exited := lifetime{created: at(10), started: at(10), finished: at(20)}
	for name, c := range map[string]struct {
		plain, task lifetime
		want        bool
	}{
		"both run":                      {lifetime{at(12), at(12), at(0), true}, lifetime{at(10), at(10), at(0), true}, true},
		"the task never started":        {lifetime{at(1), at(1), at(0), true}, lifetime{created: at(10)}, false},
		"started while the task ran":    {lifetime{at(12), at(12), at(0), true}, exited, true},
		"started after the task":        {lifetime{at(21), at(21), at(0), true}, exited, false},
		"stopped before the task":       {lifetime{at(1), at(1), at(9), false}, exited, false},
		"companion after a reboot":      {lifetime{at(12), at(21), at(20), true}, exited, true},
		"old server after a reboot":     {lifetime{at(1), at(21), at(9), true}, exited, false},
		"old server after two restarts": {lifetime{at(1), at(23), at(22), true}, exited, false},
	} {
		if got := ranBeside(c.plain, c.task); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestCompanionsAreSaved(t *testing.T) {
	dir := t.TempDir()
	removed, kept := companion{ContainerID: "removed"}, companion{ContainerID: "kept"}
	var before, after companions
	for _, entry := range []companion{removed, kept} {
		if err := before.add(dir, entry, []container.Summary{{ID: entry.ContainerID}}); err != nil {
			t.Fatal(err)
		}
	}
	if !after.has(dir, kept) || after.has(dir, removed) {
		t.Errorf("the next daemon knows %+v", after.known)
	}
}
