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

// requestID holds the ID of a request and its header value in one allocation. It is not a part of the exchange, because
// the response's headers and the access log use the ID after the exchange is recycled.
type requestID struct {
	value  [1]string
	digits [32]byte
}

// newRequestID sets an ID in the headers of a request. It keeps a well-formed ID from the client, so that one ID can follow a
// request through several systems.
func newRequestID(h http.Header) *requestID {
	id := new(requestID)
	if sent := h[requestIDHeader]; len(sent) == 1 && api.IsRequestID(sent[0]) {
		id.value[0] = sent[0]
		return id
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
	return id
}

func (id *requestID) String() string { return id.value[0] }

// returnID puts the request's ID into the headers of its response. A request to an authentication server has none.
func (x *exchange) returnID(h http.Header) {
	if x.id != nil {
		h[requestIDHeader] = x.id.value[:]
	}
}
