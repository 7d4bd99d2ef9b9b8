package backup

import (
	"runtime"
	"runtime/debug"
	"strconv"

	"filippo.io/age"
)

// largeWorkFactor makes scrypt use 16 MiB. Less memory is not worth a garbage collection.
const largeWorkFactor = 14

// makeRoomForScrypt returns the buffers of earlier transfers to the operating system, so that scrypt's memory does not
// come on top of them. release returns scrypt's memory, which an idle daemon would otherwise keep for minutes.
func makeRoomForScrypt(workFactor int) (release func()) {
	if workFactor < largeWorkFactor {
		return func() {}
	}
	runtime.GC() // A sync.Pool keeps its buffers until the second collection.
	debug.FreeOSMemory()
	return debug.FreeOSMemory
}

// scryptIdentity calls makeRoomForScrypt with the work factor of the key that it decrypts.
type scryptIdentity struct{ *age.ScryptIdentity }

// Unwrap implements age.Identity.
func (i scryptIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if len(stanzas) == 1 && len(stanzas[0].Args) == 2 {
		workFactor, _ := strconv.Atoi(stanzas[0].Args[1]) // age refuses an invalid number.
		defer makeRoomForScrypt(workFactor)()
	}
	return i.ScryptIdentity.Unwrap(stanzas)
}
