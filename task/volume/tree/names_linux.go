package tree

import (
	"encoding/binary"
	"sync"

	"github.com/shoal-cluster/shoal/task/volume/fsevents"
)

// names maps the IDs in the kernel's events to the paths of a tree. Only hasID may be called concurrently with other methods.
type names struct {
	byPath table // from pathKey to idKey

	mu   sync.Mutex
	byID table // has the idKey of each file, followed by its path
}

func idKey(id fsevents.ID) string { return string(binary.BigEndian.AppendUint64(nil, uint64(id))) }

func (n *names) hasID(id fsevents.ID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for key := range n.byID.from(idKey(id)) {
		return binary.BigEndian.Uint64(key) == uint64(id)
	}
	return false
}

func (n *names) idOf(path string) (fsevents.ID, bool) {
	if key, ok := n.byPath.get(pathKey(path)); ok {
		return fsevents.ID(binary.BigEndian.Uint64(key)), true
	}
	return 0, false
}

func (n *names) pathsOf(id fsevents.ID) []string { return n.byID.suffixes(idKey(id)) }

func (n *names) add(path string, id fsevents.ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byPath.set(pathKey(path), []byte(idKey(id)))
	n.byID.set(idKey(id)+path, nil)
}

func (n *names) remove(path string, id fsevents.ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byPath.remove(pathKey(path))
	n.byID.remove(idKey(id) + path)
}

func (n *names) clear() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.byPath = table{}
	n.byID = table{}
}
