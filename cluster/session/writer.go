package session

import "github.com/shoal-cluster/shoal/cluster/api"

// writer builds the state updates that a session sends: first the complete state, then incremental changes.
// Only one sender goroutine uses a writer at a time.
type writer struct {
	*conn
	sent    subscription
	beats   timing // beats is the heartbeat timing before any adjustment for the size of the cluster.
	commits uint64
	// acknowledged is the generation (version) of the cluster state that the node was last asked to acknowledge.
	acknowledged uint64
	// postponed is the last entry (round) in the journal of state changes whose changes are held back until
	// the next heartbeat. It is nil if no changes are held back.
	postponed *round
	done      func() // done tells the senders queue that the session has been processed.
}

// begin sends the Welcome frame. The sender goroutines start processing the session only after that.
func (w *writer) begin(s *stream) {
	beats := w.timing()
	hello := welcome{Heartbeat: beats.period, Interval: beats.longer, Metered: beats.metered, Features: api.Features(), Ticket: w.ticket}
	hello.Term, hello.Claim = w.server.cfg.Claim()
	if cl := w.server.cfg.Store.View().Cluster(); cl != nil {
		hello.ClusterID, hello.DataPathPort, hello.AddrPools = cl.ID, cl.DataPathPort, cl.Pools()
	}
	w.lastSent.Store(clock())
	w.told.Store(&beats)
	w.server.timingChanged.Notify()
	w.delivery.begin(s, message{frames: []leaderFrame{{Welcome: &hello}}, taken: w.done})
}

// write is called when a sender goroutine processes the session. It sends the pending changes, or a heartbeat
// if nothing has changed and a heartbeat is due.
func (w *writer) write() {
	if w.ctx.Err() != nil {
		return
	}
	beat := w.heartbeatDue.Swap(false)
	if !beat && w.postpone() {
		w.done()
		return
	}
	m, err := w.next()
	if err != nil {
		w.cancel(err)
		return
	}
	if m.commit.Number == 0 {
		if !beat {
			w.done()
			return
		}
		m = leaderBeat
	}
	m.taken = w.done
	w.lastSent.Store(clock())
	w.delivery.send(m)
}

// next returns the protocol frames that bring the node up to date with the latest entry (round) in the
// journal of state changes.
func (w *writer) next() (message, error) {
	first, own := w.sent.at == nil, w.sent.own
	frames, shared, index, generation, err := w.compile(&w.sent)
	w.postponed = nil
	if err != nil || w.sent.at == nil { // If the journal of state changes is still empty, its first entry will wake this session.
		return message{}, err
	}
	// The node-specific state is rebuilt after each change to the node or the cluster, so the heartbeat
	// timing may have changed. The timing of the leader's own session also depends on the other nodes.
	if w.sent.own != own || w.beats.sparse || w.server.isOwnHost(w.candidate.Machine) {
		w.beats = w.timingIn(w.server.cfg.Store.View())
	}
	beats := w.server.slowed(w.beats)
	if beats != *w.told.Load() {
		w.told.Store(new(beats))
		w.server.timingChanged.Notify()
		frames = append(frames, leaderFrame{Heartbeat: beats.period, Interval: beats.longer, Metered: beats.metered})
	}
	if len(frames)+len(shared) == 0 && !first {
		w.acknowledged = generation
		w.progress.skips(generation)
		w.server.progress.Notify()
		return message{}, nil
	}
	w.commits++
	quiet := !first && generation == w.acknowledged
	m := message{encoded: shared, frames: frames, commit: commit{Index: index, Number: w.commits, Quiet: quiet}}
	if !quiet {
		w.acknowledged = generation
		w.progress.sends(w.commits, generation)
	}
	if beats.metered {
		m.encoded, m.frames = compressForMetered(shared, frames), nil
	}
	return m, nil
}
