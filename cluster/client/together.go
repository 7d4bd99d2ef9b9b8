package client

import (
	"cmp"
	"sync"
)

// requestsAtOnce limits the connections of a client. A manager keeps only 64 from one IP address while they authenticate.
const requestsAtOnce = 48

// Together sends requests that do not depend on each other at the same time, so that they cost one round trip. It waits for
// all of them, and returns the error of the first one in the list that has failed.
func Together(requests ...func() error) error {
	errs := make([]error, len(requests))
	slots := make(chan struct{}, requestsAtOnce)
	var sending sync.WaitGroup
	for i, request := range requests {
		slots <- struct{}{}
		sending.Go(func() {
			errs[i] = request()
			<-slots
		})
	}
	sending.Wait()
	return cmp.Or(errs...)
}
