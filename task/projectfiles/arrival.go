package projectfiles

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// During a move, failover or restore, a container is created before its volume has arrived. The engine needs a mount
// source by then, but resolves it again at the start. So the source leads through a symlink, first to a temporary folder.
const (
	arrivalLink  = "folder"
	temporaryDir = "temporary"
	// requestFile has the Request, because the data that arrives may not have the container's version of the files.
	requestFile = "request.json"
)

// prepareArrival unpacks an archive without touching the path's folder or volume.
func (s *Store) prepareArrival(r Request) (Copy, error) {
	dir := filepath.Join(s.arrivals, r.Folder+"."+api.NewID())
	if _, err := prepareIn(filepath.Join(dir, temporaryDir), r); err != nil {
		return Copy{}, err
	}
	encoded, err := json.Marshal(r)
	if err != nil {
		return Copy{}, err
	}
	link := filepath.Join(dir, arrivalLink)
	err = errors.Join(atomicfile.Write(filepath.Join(dir, requestFile), encoded, 0o600), setSymlink(link, filepath.Join(dir, temporaryDir)))
	return Copy{Path: filepath.Join(link, filesDir, r.version)}, err
}

// arrivalOf returns the name of the arrival that a mount source leads through, and the rest of the source.
func (s *Store) arrivalOf(source string) (name, rest string, ok bool) {
	below, ok := strings.CutPrefix(filepath.ToSlash(source), filepath.ToSlash(s.arrivals)+"/")
	name, rest, isLinked := strings.Cut(below, "/"+arrivalLink+"/")
	return name, rest, ok && isLinked && isHash(folderID(name)) && !strings.Contains(name, "/")
}

// finishArrival makes a mount source lead to the volume that has arrived. It does nothing for other sources.
func (s *Store) finishArrival(source string) error {
	name, _, ok := s.arrivalOf(source)
	if !ok {
		return nil
	}
	dir := filepath.Join(s.arrivals, name)
	encoded, err := os.ReadFile(filepath.Join(dir, requestFile))
	if err != nil {
		return ignoreMissing(err) // The container has been started before.
	}
	var r Request
	if err := json.Unmarshal(encoded, &r); err != nil {
		return err
	}
	if r, err = s.resolve(r); err != nil {
		return err
	}
	if !hasEntries(s.dataOf(r.Volume)) {
		return fmt.Errorf("volume %s has not arrived on this node", r.Volume)
	}
	if _, err := s.prepare(r); err != nil {
		return err
	}
	if err := setSymlink(filepath.Join(dir, arrivalLink), filepath.Join(s.dir, r.Folder)); err != nil {
		return err
	}
	_ = removeUnlessMounted(filepath.Join(dir, temporaryDir)) // collectArrivals tries again.
	return os.Remove(filepath.Join(dir, requestFile))
}

// collectArrivals removes the arrivals that none of the mount sources leads through.
func (s *Store) collectArrivals(sources map[string]bool) error {
	used := map[string]bool{}
	for source := range sources {
		if name, _, ok := s.arrivalOf(source); ok {
			used[name] = true
		}
	}
	entries, err := os.ReadDir(s.arrivals)
	err = ignoreMissing(err)
	for _, e := range entries {
		if used[e.Name()] || s.isBusy(folderID(e.Name())) {
			continue
		}
		if failed := removeUnlessMounted(filepath.Join(s.arrivals, e.Name())); !errors.Is(failed, errMounted) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
