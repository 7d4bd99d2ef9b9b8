package main

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// expectedHeap is more than the heap of most stories.
const expectedHeap = 512 << 20

// useHugePages asks the kernel for huge pages in the address range that the heap grows into. Otherwise, a story
// spends a tenth of its time in page faults. Memory that is never used costs nothing.
func useHugePages() {
	// An error means that the kernel has no transparent huge pages.
	_ = unix.Madvise(make([]byte, expectedHeap), unix.MADV_HUGEPAGE)
	runtime.GC()
}
