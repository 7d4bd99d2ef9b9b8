package router

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"net/http"
	"unsafe"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const requestIDHeader = "X-Request-Id"

// requestID holds the memory for the ID of a request and for its header value. It is a part of the request's log entry, so
// that it needs no allocation of its own.
type requestID struct {
	digits [32]byte
	value  [1]string
}

// assign sets the ID in the headers of a request, and returns it. It keeps a well-formed ID from the client, so that one ID
// can follow a request through several systems. It must be called only once, because the ID refers to id.digits.
func (id *requestID) assign(h http.Header) string {
	if sent := h[requestIDHeader]; len(sent) == 1 && api.IsRequestID(sent[0]) {
		id.value[0] = sent[0]
		return sent[0]
	}
	// The generator is ChaCha8 with a state for each thread, so it needs no lock and no system call.
	var random [16]byte
	binary.LittleEndian.PutUint64(random[:8], rand.Uint64())
	binary.LittleEndian.PutUint64(random[8:], rand.Uint64())
	// Some frameworks accept only a version 4 UUID, with or without dashes.
	random[6] = random[6]&0x0f | 0x40
	random[8] = random[8]&0x3f | 0x80
	hex.Encode(id.digits[:], random[:])
	id.value[0] = unsafe.String(&id.digits[0], len(id.digits))
	h[requestIDHeader] = id.value[:]
	return id.value[0]
}

// returnID puts the request's ID into the headers of its response. A request to an authentication server has none.
func (x *exchange) returnID(h http.Header) {
	if x.entry != nil {
		h[requestIDHeader] = x.entry.id.value[:]
	}
}
