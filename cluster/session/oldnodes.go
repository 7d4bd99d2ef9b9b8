package session

import (
	"errors"
	"net/http"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

var errTooOld = errors.New("this node cannot connect: " + api.TooOld)

// oldNodes refuses the nodes from before api.OldestVersion. Without a session, such a node gets no state, and leaves
// its containers alone.
//
// A node logs the reason for a refusal only if it is the answer to its HTTP request, but it reports its version later, in
// the Hello frame. So the leader closes that session, and gives the reason to the node's next request. The request after
// that is admitted again, because the node may have been upgraded.
type oldNodes struct {
	uninformed sync.Map // The keys are node IDs.
}

// check returns an error if the first frame of a session comes from a release that is too old.
func (o *oldNodes) check(nodeID string, h *Hello) error {
	if reported := (&api.Node{Features: h.Features}); !reported.IsTooOld() {
		return nil
	}
	o.uninformed.Store(nodeID, true)
	return errTooOld
}

// refuses reports whether a request for a session must be answered with errTooOld.
func (o *oldNodes) refuses(nodeID string, r *http.Request) bool {
	_, isUninformed := o.uninformed.LoadAndDelete(nodeID)
	return isUninformed || r.Header.Get(candidateHeader) == "" // Every supported node sends the header.
}
