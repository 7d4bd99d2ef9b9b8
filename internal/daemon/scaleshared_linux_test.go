package daemon

import (
	"bufio"
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"hash/maphash"
	"io"
	"strings"
	"sync"
)

// Like a real node, a simulated worker sends a new leader a digest of the shared cluster state that the
// worker already has; see digest.go in package session. Most workers receive identical frames, so each frame
// is decoded only once.

// scaleHas tracks the shared cluster state that the leader has sent to a simulated worker.
type scaleHas struct {
	mu    sync.Mutex
	all   map[string]*scaleSum // hash of each object, by kind and ID
	begun bool                 // whether the leader has sent anything in this session
	sum   scaleSum
}

// scaleSum is the hash of a session frame, or the sum of several such hashes.
type scaleSum [4]uint64

// scaleChange is the change to one object that a session frame describes.
type scaleChange struct {
	key             string
	is              *scaleSum // new hash of the object; nil if the object was removed
	welcome, resume bool      // set if the frame is a welcome or resume message instead of an object change
}

// scaleFrames caches recently decoded session frames by their hash.
type scaleFrames struct {
	mu   sync.Mutex
	seed maphash.Seed
	all  map[uint64][]scaleChange
}

// maxScaleFrames is the maximum number of cached frames. It limits the memory use of the process that
// simulates the workers.
const maxScaleFrames = 10_000

func (f *scaleFrames) changes(line []byte) ([]scaleChange, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.all) == 0 || len(f.all) > maxScaleFrames {
		f.seed, f.all = maphash.MakeSeed(), map[uint64][]scaleChange{}
	}
	id := maphash.Bytes(f.seed, line)
	if changes, ok := f.all[id]; ok {
		return changes, nil
	}
	changes, err := decodeScaleFrame(line)
	f.all[id] = changes
	return changes, err
}

// scaleItem holds the fields that identify an object in a session frame.
type scaleItem struct {
	NodeID, TaskID, ServiceID string
	Backend                   struct{ TaskID string }
}

func (i *scaleItem) key(kind string) string {
	return kind + i.ServiceID + " " + i.TaskID + i.Backend.TaskID + map[bool]string{true: i.NodeID}[kind == "peer "]
}

func decodeScaleFrame(line []byte) (changes []scaleChange, err error) {
	var f struct {
		Welcome                            json.RawMessage
		Packed                             []byte
		Resume                             bool
		Peer, Remote, Endpoint, Backend    *scaleItem
		PeerGone, RemoteGone, EndpointGone string
		BackendGone                        *scaleItem
	}
	if err := json.Unmarshal(line, &f); err != nil {
		return nil, err
	}
	if f.Packed != nil {
		for lines := bufio.NewReader(flate.NewReader(bytes.NewReader(f.Packed))); ; {
			line, err := lines.ReadBytes('\n')
			if err == io.EOF {
				return changes, nil
			}
			if err != nil {
				return nil, err
			}
			more, err := decodeScaleFrame(line)
			if err != nil {
				return nil, err
			}
			changes = append(changes, more...)
		}
	}
	set := func(kind string, i *scaleItem) {
		if i == nil {
			return
		}
		h, is := sha256.Sum256(line), &scaleSum{}
		for i := range is {
			is[i] = binary.LittleEndian.Uint64(h[8*i:])
		}
		changes = append(changes, scaleChange{key: i.key(kind), is: is})
	}
	gone := func(kind string, i scaleItem) {
		if i != (scaleItem{}) {
			changes = append(changes, scaleChange{key: i.key(kind)})
		}
	}
	set("peer ", f.Peer)
	set("remote ", f.Remote)
	set("endpoint ", f.Endpoint)
	set("backend ", f.Backend)
	gone("peer ", scaleItem{NodeID: f.PeerGone})
	gone("remote ", scaleItem{TaskID: f.RemoteGone})
	gone("endpoint ", scaleItem{ServiceID: f.EndpointGone})
	if f.BackendGone != nil {
		gone("backend ", *f.BackendGone)
	}
	if f.Welcome != nil || f.Resume {
		changes = append(changes, scaleChange{welcome: f.Welcome != nil, resume: f.Resume})
	}
	return changes, nil
}

func (h *scaleHas) apply(changes []scaleChange) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range changes {
		switch {
		case c.welcome:
			h.begun = false
		case c.resume:
			h.begun = true
		default:
			if !h.begun {
				h.begun, h.all, h.sum = true, map[string]*scaleSum{}, scaleSum{}
			}
			h.set(c.key, c.is)
			if service, ok := strings.CutPrefix(c.key, "endpoint "); ok && c.is == nil {
				for key := range h.all {
					if strings.HasPrefix(key, "backend "+service) {
						h.set(key, nil)
					}
				}
			}
		}
	}
}

func (h *scaleHas) set(key string, is *scaleSum) {
	was := h.all[key]
	for i := range h.sum {
		if was != nil {
			h.sum[i] -= was[i]
		}
		if is != nil {
			h.sum[i] += is[i]
		}
	}
	h.all[key] = is
	if is == nil {
		delete(h.all, key)
	}
}

// digest returns the hash sum of the shared state that the worker has received, or nil if the worker has
// received nothing yet.
func (h *scaleHas) digest() *scaleSum {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.all == nil {
		return nil
	}
	sum := h.sum
	return &sum
}
