package session

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"sync"
	"unique"
)

// Most nodes need the same parts of the journal, so frames that go to many nodes are compressed once into a
// shared pack. A shared pack also contains the entries about the receiving node itself, which that node
// ignores.

// packFrom is the minimum size in bytes at which compression is worthwhile.
var packFrom = 8 << 10

const (
	// packSize is the maximum uncompressed size of the data in one compressed frame.
	packSize = 1 << 20
	// maxPacks and maxPackBytes limit the cache of compressed packs. Sessions mostly request the most recent packs.
	maxPacks     = 4096
	maxPackBytes = 16 << 20
)

// packKey identifies the data of a journal round that several nodes need: either the round's changes, or the
// complete state as of that round.
type packKey struct {
	at    uint64 // at is the round's number. A pointer to the round would keep all later rounds in memory.
	whole bool
	section
	networks unique.Handle[string]
	// These fields are part of the cache key for data that only a subset of the nodes needs. They select
	// which load balancer backends of large services are included.
	group   uint32
	clients string
}

// packs is a cache of the most recent packs of compressed frames.
type packs struct {
	mu    sync.Mutex
	byKey map[packKey]*pack
	order []packKey
	bytes int

	digests map[packKey]digest // All cached digests belong to the same journal round.
}

type pack struct {
	once sync.Once
	data [][]byte
	size int // size is the number of bytes that this pack contributes to packs.bytes.
}

// get returns the journal frames that read produces, caching them in compressed form. The first caller for a
// key gets the frames uncompressed, because compressing data that only one node needs would cost more than it
// saves.
func (p *packs) get(k packKey, read func() [][]byte) [][]byte {
	p.mu.Lock()
	found, asked := p.byKey[k]
	if !asked {
		if p.byKey == nil {
			p.byKey = map[packKey]*pack{}
		}
		found = &pack{}
		p.byKey[k], p.order = found, append(p.order, k)
		p.evict()
	}
	p.mu.Unlock()
	if !asked {
		return read()
	}
	found.once.Do(func() {
		found.data = compress(read())
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.byKey[k] != found {
			return
		}
		for _, data := range found.data {
			found.size += len(data)
		}
		p.bytes += found.size
		p.evict()
	})
	return found.data
}

// digest returns the digest of the frames that read produces. The result is cached, because nodes that
// connect to a new leader mostly request the same digest.
func (p *packs) digest(k packKey, read func(send func([]byte))) digest {
	p.mu.Lock()
	defer p.mu.Unlock()
	for other := range p.digests {
		if other.at != k.at {
			p.digests = nil
		}
		break
	}
	d, known := p.digests[k]
	if !known {
		read(d.add)
		if p.digests == nil {
			p.digests = map[packKey]digest{}
		}
		p.digests[k] = d
	}
	return d
}

func (p *packs) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byKey, p.order, p.bytes, p.digests = nil, nil, 0, nil
}

// evict removes the oldest packs while the cache exceeds its limits, but never removes the newest pack.
func (p *packs) evict() {
	for len(p.order) > maxPacks || p.bytes > maxPackBytes && len(p.order) > 1 {
		p.bytes -= p.byKey[p.order[0]].size
		delete(p.byKey, p.order[0])
		p.order = p.order[1:]
	}
}

// compressors is a pool of compressors, which are reused because each one takes a megabyte of memory.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // NewWriter cannot fail, because the compression level is valid.
	return w
}}

// compress returns the frames as compressed packs, or uncompressed if they are small.
func compress(frames [][]byte) [][]byte { return compressFrom(packFrom, frames) }

func compressFrom(least int, frames [][]byte) (out [][]byte) {
	size := 0
	for _, f := range frames {
		size += len(f)
	}
	if size == 0 {
		return nil
	}
	if size < least {
		return [][]byte{bytes.Join(frames, nil)}
	}
	var b bytes.Buffer
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(&b)
	size = 0
	flush := func() {
		if size > 0 {
			_ = w.Close() // Writing to a bytes.Buffer cannot fail.
			out = append(out, encode(leaderFrame{Packed: b.Bytes()}))
			b.Reset()
			w.Reset(&b)
			size = 0
		}
	}
	for _, several := range frames { // One change may consist of many frames.
		for f := range bytes.Lines(several) {
			if size+len(f) > packSize {
				flush()
			}
			_, _ = w.Write(f)
			size += len(f)
		}
	}
	flush()
	return out
}

// unpack decompresses a pack and calls add for each frame in it.
func unpack(data []byte, add func(*leaderFrame)) error {
	r := flate.NewReader(bytes.NewReader(data))
	frames := newFrameReader(io.LimitReader(r, packSize+maxFrame))
	for {
		var f leaderFrame
		err := frames.next(&f)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("decompress session frames: %w", err)
		}
		add(&f)
	}
}
