package reclaim

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// machine has disks of 100 bytes. The name of a directory is the name of its disk.
type machine struct {
	*Reclaimer
	freeBytes map[string]uint64
	held      map[string]int
	calls     int
}

func newMachine(freeBytes map[string]uint64) *machine {
	m := &machine{freeBytes: freeBytes, held: map[string]int{}}
	m.Reclaimer = New(func(dir string) (api.FileSystem, uint64, error) {
		return api.FileSystem{Dir: dir, Size: 100, Used: 100 - freeBytes[dir], Free: freeBytes[dir]}, uint64(dir[0]), nil
	}, zap.NewNop())
	return m
}

// add adds a source with five bytes, which is due while fewer than wanted bytes are free.
func (m *machine) add(name string, class Class, dir string, wanted uint64) {
	m.held[name] = 5
	m.Add(Source{
		Name:    name,
		Class:   class,
		Backoff: time.Hour,
		Dirs:    func(context.Context) []string { return []string{dir} },
		IsDue:   func(fs api.FileSystem) bool { return fs.Free < wanted },
		Free: func(_ context.Context, _ string, isEnough func() bool) error {
			m.calls++
			for !isEnough() {
				if m.held[name] == 0 {
					return errors.New("nothing is left")
				}
				m.held[name]--
				m.freeBytes[dir]++
			}
			return nil
		},
	})
}

func (m *machine) check(t *testing.T, want map[string]int) {
	t.Helper()
	for _, places := range m.placesByDevice(t.Context()) {
		m.reclaim(t.Context(), places)
	}
	if diff := cmp.Diff(want, m.held); diff != "" {
		t.Errorf("the sources hold (-want +got):\n%s", diff)
	}
}

func TestCachesGoBeforeUserData(t *testing.T) {
	m := newMachine(map[string]uint64{"a": 17, "b": 50})
	m.add("points", UserData, "a", 10)
	m.add("trash", UserData, "a", 20)
	m.add("spare", Spare, "a", 10)
	m.add("cache", Cache, "a", 10)
	m.add("elsewhere", Cache, "b", 10)
	m.check(t, map[string]int{"cache": 2, "spare": 5, "points": 5, "trash": 5, "elsewhere": 5})
	m.freeBytes["a"] = 17
	m.check(t, map[string]int{"cache": 0, "spare": 5, "points": 5, "trash": 4, "elsewhere": 5})
	m.freeBytes["a"] = 3
	m.check(t, map[string]int{"cache": 0, "spare": 0, "points": 3, "trash": 0, "elsewhere": 5})
}

func TestBackoffEndsWhenUserDataIsAtStake(t *testing.T) {
	m := newMachine(map[string]uint64{"a": 20})
	m.add("cache", Cache, "a", 50)
	m.add("points", UserData, "a", 10)
	m.check(t, map[string]int{"cache": 0, "points": 5})
	m.held["cache"] = 5
	m.check(t, map[string]int{"cache": 5, "points": 5})
	m.freeBytes["a"] = 6
	m.check(t, map[string]int{"cache": 0, "points": 5})
}

func TestMakeRoomFreesOnlyCaches(t *testing.T) {
	m := newMachine(map[string]uint64{"a": 20})
	m.add("cache", Cache, "a", 10)
	m.add("points", UserData, "a", 10)
	m.MakeRoom(t.Context(), "a", func() bool { return m.freeBytes["a"] >= 22 })
	m.check(t, map[string]int{"cache": 3, "points": 5})
	for range 3 {
		m.MakeRoom(t.Context(), "a", func() bool { return false })
	}
	m.check(t, map[string]int{"cache": 0, "points": 5})
	if m.calls != 2 {
		t.Errorf("the cache was freed %d times, want twice: data that never fits must not empty it again", m.calls)
	}
}
