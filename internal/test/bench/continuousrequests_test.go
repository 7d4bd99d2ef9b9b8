package main

import (
	"net/http"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/backupservers"
)

func TestChainsInRequests(t *testing.T) {
	put := func(second int64, path string, bytes int64) backupservers.Request {
		return backupservers.Request{At: time.Unix(second, 0), Method: http.MethodPut, Path: "/bucket/" + path, Bytes: bytes}
	}
	requests := []backupservers.Request{
		put(1, "data/packs/a", 100),
		put(2, "data/bases/base-1", 1),
		put(3, "uploads/bases/base-1", 1),
		put(11, "_changes/segments/changes-1", 10),
		put(12, "_catalog/moments/10000-h", 1),
		put(21, "_changes/segments/changes-2", 20),
		put(23, "_catalog/moments/20000-h", 1),
		{At: time.Unix(24, 0), Method: http.MethodGet, Path: "/bucket/_catalog/moments/10000-h"},
		put(25, "data/packs/b", 70),
		put(26, "data/bases/base-2", 1),
		put(31, "_catalog/moments/30000-h", 1),
	}
	stored := momentsIn(requests)
	got := chainsIn(requests, "data")
	want := storedChain{last: stored[1], moments: 2, changes: 30, nextBase: 70, hasEnded: true}
	if len(got) != 2 || got[0] != want || got[1].hasEnded {
		t.Errorf("got %+v, want %+v and a chain that has not ended", got, want)
	}
	for since, want := range map[int64]time.Duration{0: 13 * time.Second, 25: 11 * time.Second} {
		if got := longestExposure(stored, time.Unix(since, 0)); got != want {
			t.Errorf("the longest exposure since second %d is %s, want %s", since, got, want)
		}
	}
}
