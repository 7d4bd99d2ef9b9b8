package overlay

import (
	"errors"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// If a node cannot set up its firewall or tunnel, it reports the problem to the managers, which then assign
// it no new tasks that need a network. Its running tasks stay. Failures that affect only some traffic are not
// reported in this way: failures of IPv6, of encryption, of a single route, or of the host's own firewall.

// ProblemPrefix is the prefix of every non-empty message that Problem returns.
const ProblemPrefix = "its network cannot be set up: "

// unusableError is a failure that leaves new tasks without a working network.
type unusableError struct{ error }

func (e unusableError) Unwrap() error { return e.error }

func unusable(err error) error { return unusableError{err} }

// IsUnusable reports whether an error is a network failure that Problem reports. The overlay has already
// logged such errors.
func IsUnusable(err error) bool { return errors.As(err, new(unusableError)) }

// problem holds the reason why the node's network cannot be set up.
type problem struct {
	text    atomic.Pointer[string]
	changed notify.Chan
}

// Problem returns the reason why this node cannot run tasks on cluster networks, or "" if it can.
func (o *Overlay) Problem() string {
	if text := o.problem.text.Load(); text != nil {
		return *text
	}
	return ""
}

// ProblemChanged returns a channel that is notified when the result of Problem changes.
func (o *Overlay) ProblemChanged() <-chan struct{} { return o.problem.changed }

// noteProblem records the result of an attempt to set up the network, and logs it if it differs from the
// previous result. The caller must hold o.mu.
func (o *Overlay) noteProblem(err error) {
	var cause unusableError
	text := ""
	if errors.As(err, &cause) {
		// Keep only the first line, because the error may have one line for each rule that the kernel rejected.
		first, _, _ := strings.Cut(cause.Error(), "\n")
		text = ProblemPrefix + first
	}
	if text == o.Problem() {
		return
	}
	o.problem.text.Store(&text)
	o.problem.changed.Notify()
	if text == "" {
		o.log.Info("the network is set up again")
		return
	}
	o.log.Error("cannot set up the network; this node gets no new tasks that need it, and keeps trying", zap.Error(cause))
}
