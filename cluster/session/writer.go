package session

import "shoal/internal/api"

// writer makes the states that a session sends: first the complete one, then what changed
// since. One sender uses it at a time.
type writer struct {
	*conn
	sent    subscription
	beats   timing // apart from the size of the cluster
	commits uint64
	// acknowledged is the generation that the node was last asked to acknowledge.
	acknowledged uint64
	// postponed is the round up to which changes wait for a heartbeat; nil if none do.
	postponed *round
	done      func() // ends the session's turn
}

// begin sends the Welcome. The session has its first turn after that.
func (w *writer) begin(s *stream) {
	beats := w.timing()
	hello := welcome{Heartbeat: beats.period, Interval: beats.longer, Metered: beats.metered, Features: api.Features()}
	hello.Term, hello.Claim = w.server.cfg.Claim()
	if cl := w.server.cfg.Store.View().Cluster(); cl != nil {
		hello.ClusterID, hello.DataPathPort, hello.AddrPools = cl.ID, cl.DataPathPort, cl.Pools()
	}
	w.lastSent.Store(clock())
	w.told.Store(&beats)
	w.delivery.begin(s, message{frames: []leaderFrame{{Welcome: &hello}}, taken: w.done})
}

// write is a session's turn: it sends what has changed, or else a heartbeat if one is due.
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

// next returns the frames that bring the node to the latest round.
func (w *writer) next() (message, error) {
	first, own := w.sent.at == nil, w.sent.own
	frames, shared, index, generation, err := w.compile(&w.sent)
	w.postponed = nil
	if err != nil || w.sent.at == nil { // the first round wakes this session
		return message{}, err
	}
	if w.sent.own != own { // as after each change of the node or the cluster
		w.beats = timingOf(w.server.cfg.Store.View(), w.nodeID, w.server.heartbeat())
	}
	beats := w.server.slowed(w.beats)
	if beats != *w.told.Load() {
		w.told.Store(new(beats))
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
		m.encoded, m.frames = squeeze(shared, frames), nil
	}
	return m, nil
}
