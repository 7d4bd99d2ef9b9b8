package target

import "sync"

// Reads between these sizes use the buffers in largeBuffers. A restore reads up to 8 MiB at a time.
const minPooled, maxPooled = 512 << 10, 8 << 20

// largeBuffers keeps a fast restore from making so much garbage that the daemon's memory multiplies.
var largeBuffers = sync.Pool{New: func() any { return new([maxPooled]byte) }}

// newBuffer returns a buffer that may still have the data of an earlier read.
func newBuffer(size int64) []byte {
	if size < minPooled || size > maxPooled {
		return make([]byte, size)
	}
	return largeBuffers.Get().(*[maxPooled]byte)[:size]
}

// Recycle lets later reads reuse the memory of data, which a successful Get has returned. The caller must not use data
// afterward. Calling Recycle is optional.
func (t *Target) Recycle(data []byte) {
	if cap(data) == maxPooled {
		largeBuffers.Put((*[maxPooled]byte)(data[:maxPooled]))
	}
}
