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

// Most nodes need the same of the journal: what was sent to all of them is compressed
// once. Such a pack also has what is the node's own, which the node leaves out.

// packFrom is the size from which compression pays.
var packFrom = 8 << 10

const (
	// packSize bounds what is in one frame, before compression.
	packSize = 1 << 20
	// maxPacks and maxPackBytes bound the packs that are kept. Sessions ask for the latest.
	maxPacks     = 4096
	maxPackBytes = 16 << 20
)

// packKey names what the sessions of several nodes need of a round: its changes, or all that
// there is.
type packKey struct {
	at    uint64 // the round's number: it would keep all later ones
	whole bool
	section
	networks unique.Handle[string]
	// In the section of what few need, these say which backends of large services.
	group   uint32
	clients string
}

// packs are the latest packs.
type packs struct {
	mu    sync.Mutex
	byKey map[packKey]*pack
	order []packKey
	bytes int

	digests map[packKey]digest // of one round
}

type pack struct {
	once sync.Once
	data [][]byte
	size int // counted in packs.bytes
}

// get returns what read reads from the journal. The first that asks gets it as it is:
// compressing what only one node needs would cost more than it saves.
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

// digest returns that of what read reads. Nodes that connect to a new leader mostly ask for
// the same.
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

// evict removes the oldest packs while there are too many, but never the latest.
func (p *packs) evict() {
	for len(p.order) > maxPacks || p.bytes > maxPackBytes && len(p.order) > 1 {
		p.bytes -= p.byKey[p.order[0]].size
		delete(p.byKey, p.order[0])
		p.order = p.order[1:]
	}
}

// compressors take a megabyte each.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	return w
}}

// compress returns frames as packs, or as they are if they are small.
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
			_ = w.Close() // a buffer takes everything
			out = append(out, encode(leaderFrame{Packed: b.Bytes()}))
			b.Reset()
			w.Reset(&b)
			size = 0
		}
	}
	for _, several := range frames { // a change may have many frames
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

// unpack calls add for each frame of a pack.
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
			return fmt.Errorf("unpack: %w", err)
		}
		add(&f)
	}
}
