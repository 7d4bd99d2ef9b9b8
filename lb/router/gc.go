package router

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// gcPercent returns the setting of the garbage collector for the memory in use. The proxy usually keeps little data, so
// Go's default would collect constantly. With many open connections, a higher setting would multiply their memory.
func gcPercent(liveBytes uint64) int {
	const (
		garbageBytes   = 48 << 20
		defaultPercent = 100
		maxPercent     = 400
	)
	return int(min(max(100*garbageBytes/max(liveBytes, 1), defaultPercent), maxPercent))
}

// tuneGC applies gcPercent now, and again after each collection.
func tuneGC() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64() + live[1].Value.Uint64()))
	// The next collection frees this object. It is a pointer, because tiny objects without pointers are freed in groups.
	runtime.AddCleanup(new(*byte), func(struct{}) { tuneGC() }, struct{}{})
}
