package main

import (
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
)

// This file reads the progress of a continuous backup from the requests to its bucket, which costs the daemon nothing.

// storedMoment is a moment with the time of its data, and the time from which the bucket has it.
type storedMoment struct {
	id           string
	at, storedAt time.Time
}

func isUploadTo(r backupservers.Request, folder string) bool {
	return r.Method == http.MethodPut && strings.Contains(r.Path, "/"+folder+"/")
}

func momentsIn(requests []backupservers.Request) (all []storedMoment) {
	for _, r := range requests {
		id := path.Base(r.Path)
		if at, _, isMoment := moments.ParseID(id); isMoment && isUploadTo(r, "moments") {
			all = append(all, storedMoment{id: id, at: at, storedAt: r.At})
		}
	}
	return all
}

// countByKind counts requests by their method and the folder of their object.
func countByKind(requests []backupservers.Request) map[string]int {
	counts := map[string]int{}
	for _, r := range requests {
		counts[r.Method+" "+path.Base(path.Dir(r.Path))]++
	}
	return counts
}

func bytesOf(requests []backupservers.Request) (bytes int64) {
	for _, r := range requests {
		bytes += r.Bytes
	}
	return bytes
}

// longestExposure returns the greatest age that the newest moment in the bucket has had since a time.
func longestExposure(all []storedMoment, since time.Time) (longest time.Duration) {
	for i := 1; i < len(all); i++ {
		if all[i].storedAt.After(since) {
			longest = max(longest, all[i].storedAt.Sub(all[i-1].at))
		}
	}
	return longest
}

// storedChain is a base of a volume with the changes that follow it.
type storedChain struct {
	last    storedMoment
	moments int
	// changes is the size of the stack's changes at the target. nextBase is the size of the base that has ended the chain.
	changes, nextBase int64
	hasEnded          bool
}

// chainsIn returns the chains of a volume, oldest first.
func chainsIn(requests []backupservers.Request, volume string) (all []storedChain) {
	for i, r := range requests {
		if isUploadTo(r, volume+"/bases") {
			if len(all) > 0 {
				all[len(all)-1].hasEnded = true
			}
			all = append(all, storedChain{})
			continue
		}
		if len(all) == 0 {
			continue
		}
		chain := &all[len(all)-1]
		switch stored := momentsIn(requests[i : i+1]); {
		case len(stored) > 0:
			chain.last = stored[0]
			chain.moments++
		case isUploadTo(r, "segments"):
			chain.changes += r.Bytes
		case isUploadTo(r, volume):
			chain.nextBase += r.Bytes
		}
	}
	return all
}
