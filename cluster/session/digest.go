package session

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
)

// After a leader change, most nodes already have all the shared state that the journal holds for them, which
// is most of a complete state. A reconnecting node therefore sends a digest of its shared state. If the
// leader would send exactly the same data, it tells the node to keep its state instead. Each side encodes the
// objects itself, so if an object's fields differ between their versions, the digests differ and everything
// is sent.

// digest is the sum of the hashes of a set of frames, so it does not depend on their order.
type digest [4]uint64

func (d *digest) add(frames []byte) {
	for f := range bytes.Lines(frames) {
		h := sha256.Sum256(f)
		for i := range d {
			d[i] += binary.LittleEndian.Uint64(h[8*i:])
		}
	}
}

// join adds the frames covered by another digest to this digest.
func (d *digest) join(o digest) {
	for i := range d {
		d[i] += o[i]
	}
}

// digest returns the digest of the shared state that the node has received from the journal.
func (a *assembly) digest() *digest {
	if a == nil {
		return nil
	}
	d := &digest{}
	for _, p := range a.peers {
		d.add(encode(leaderFrame{Peer: &p}))
	}
	for _, r := range a.remotes {
		d.add(encode(leaderFrame{Remote: r}))
	}
	for _, e := range a.heads {
		d.add(encode(leaderFrame{Endpoint: e}))
	}
	for id, tasks := range a.backends {
		for _, b := range tasks {
			d.add(encode(leaderFrame{Backend: &backend{ServiceID: id, Backend: b}}))
		}
	}
	return d
}

// resume reuses the shared journal state that the node received in an earlier session.
func (a *assembly) resume(from *assembly) {
	if from != nil {
		a.peers, a.remotes, a.routes, a.heads, a.backends, a.endpoints = from.peers, from.remotes, from.routes, from.heads, from.backends, from.endpoints
	}
}
