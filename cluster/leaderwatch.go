package cluster

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Prober is a raft transport that can detect whether another manager has failed. With a transport that is not
// a Prober, failures are detected only by raft's timeouts.
type Prober interface {
	// Streams returns the number of streams that another manager has open to this manager, the round-trip
	// time to that manager if known, and a channel that is closed when one of the streams ends.
	Streams(nodeID string) (open int, roundTrip time.Duration, ended <-chan struct{})
	// Probe connects to a manager's port, and returns an error if the manager's host does not respond.
	// refused is true if the host responds but no process listens on the port.
	Probe(ctx context.Context, nodeID string) (refused bool, err error)
}

const (
	// probeEvery is the interval between connection attempts to a leader that is suspected to have failed.
	probeEvery = 25 * time.Millisecond
	// probeLate is the delay in sending a probe beyond which this node assumes that it was starved of CPU,
	// and so may have missed a response.
	probeLate = 2 * probeEvery
	// askEvery is the interval between pre-vote requests to a voter that has refused. The voter may detect
	// the leader's failure later and then agree.
	askEvery = 10 * time.Millisecond
)

// leaderWatch starts an election as soon as the leader has failed. It uses only standard raft messages:
//
//  1. Each follower that detects the failure makes its own raft instance forget the leader, so that the follower will agree to an election. If the leader is still alive, its next heartbeat undoes this.
//  2. One follower asks the others whether they would vote for it. This is raft's pre-vote. A pre-vote changes no state, and every follower that still has a leader refuses it.
//  3. If a majority agrees, that follower tells its own raft instance to start the election, as in a leadership transfer.
type leaderWatch struct {
	raft    *raft.Raft
	self    raft.ServerID
	timeout time.Duration
	links   Links
	prober  Prober
	votes   raft.WithPreVote
	rpcs    chan<- raft.RPC // rpcs delivers messages to this node's own raft instance.
	changed *signal         // changed fires when the known leader changes.
	log     *zap.Logger

	// asked is the last pre-vote request from another follower that this node's raft instance considered.
	asked atomic.Pointer[preVote]
	calls sync.WaitGroup // calls tracks the requests to other voters that are in progress.
}

type preVote struct {
	at  time.Time
	req raft.RequestPreVoteRequest
}

// watchLeader monitors the leader until stop is closed. The transport must be closed before stop is closed.
func (r *Raft) watchLeader(h *raft.Raft, prober Prober, f *fence, stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w := &leaderWatch{
		raft: h, self: raft.ServerID(r.nodeID), timeout: r.cfg.ElectionTimeout, links: r.cfg.Links,
		prober: prober, votes: f, rpcs: f.rpcs, changed: &r.leaderSeen, log: r.log,
	}
	go func() { <-stop; cancel() }()
	w.run(ctx)
}

func (w *leaderWatch) run(ctx context.Context) {
	defer w.calls.Wait()
	w.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if req, ok := o.Data.(raft.RequestPreVoteRequest); ok {
			if _, leader := w.raft.LeaderWithID(); leader == "" { // Raft refuses pre-vote requests while it has a leader.
				w.asked.Store(&preVote{time.Now(), req})
			}
		}
		return false
	}))
	for ctx.Err() == nil {
		changed := w.changed.next()
		term, leader := w.leader()
		if leader == "" || leader == w.self {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if why := w.watch(ctx, term, leader); why != "" {
			w.log.Info("leader lost", zap.String("leader", string(leader)), zap.String("reason", why))
			w.replace(ctx, term, leader)
		}
	}
}

// leader returns the current raft term and the leader of that term, if the leader is known.
func (w *leaderWatch) leader() (term uint64, id raft.ServerID) {
	for {
		term := w.raft.CurrentTerm()
		_, id := w.raft.LeaderWithID()
		if w.raft.CurrentTerm() == term {
			return term, id
		}
	}
}

func (w *leaderWatch) follows(term uint64, leader raft.ServerID) bool {
	t, l := w.leader()
	return t == term && l == leader
}

func (w *leaderWatch) signs(leader raft.ServerID) (s leaderObservations, ended <-chan struct{}) {
	s.silent = time.Since(w.raft.LastContact())
	s.streams, s.roundTrip, ended = w.prober.Streams(string(leader))
	l := w.links(string(leader))
	s.roundTrip, s.outage = max(s.roundTrip, l.Trips(1)), l.Outage()
	return s, ended
}

// watch monitors the leader until it is considered failed, and returns the reason. It returns "" if raft
// itself has stopped following that leader.
func (w *leaderWatch) watch(ctx context.Context, term uint64, leader raft.ServerID) (why string) {
	// examined is set when the leader's host answers a probe. It holds the time of the leader's last message
	// before that probe.
	var examined time.Time
	for {
		changed := w.changed.next()
		if ctx.Err() != nil || !w.follows(term, leader) {
			return ""
		}
		s, ended := w.signs(leader)
		last := w.raft.LastContact()
		wait := s.suspicious(w.timeout) - s.silent
		if s.streams == 0 || wait <= 0 && last != examined {
			if why := w.probeLeader(ctx, term, leader); why != "" {
				return why
			}
			examined = last
			continue
		}
		if wait <= 0 {
			wait = w.timeout / 2
		}
		select {
		case <-time.After(wait):
		case <-ended:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// probeLeader probes the host of a leader that is suspected to have failed, until the outcome is certain. It
// returns the reason if the leader has failed, and "" otherwise.
func (w *leaderWatch) probeLeader(ctx context.Context, term uint64, leader raft.ServerID) (why string) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan bool)
	probe := func() {
		if refused, err := w.prober.Probe(ctx, string(leader)); err == nil {
			select {
			case answers <- refused:
			case <-ctx.Done():
			}
		}
	}
	probes.Go(probe)
	every := max(probeEvery, w.links(string(leader)).Trips(1)/8)
	tick := time.NewTicker(every)
	defer tick.Stop()
	refused, accepted := false, false // These hold the result of the most recent probe that was answered.
	answered, last := time.Now(), time.Now()
	for w.follows(term, leader) {
		select {
		case refused = <-answers:
			accepted, answered = !refused, time.Now()
		case <-tick.C:
			now := time.Now()
			if now.Sub(last) > every+probeLate {
				answered = now
			}
			last = now
			probes.Go(probe)
		case <-ctx.Done():
			return ""
		}
		s, _ := w.signs(leader)
		s.refused, s.unanswered = refused, time.Since(answered)
		if why := s.lost(w.timeout); why != "" {
			return why
		}
		if s.streams > 0 && (accepted || s.silent < s.suspicious(w.timeout)) {
			return ""
		}
	}
	return ""
}

// replace starts an election, unless another follower starts one first. If no election has started within an
// election timeout, raft's normal timers take over.
func (w *leaderWatch) replace(ctx context.Context, term uint64, leader raft.ServerID) {
	lost := time.Now()
	servers := w.raft.GetConfiguration().Configuration().Servers
	ctx, cancel := context.WithTimeout(ctx, planTimeouts(w.timeout, servers, w.self, leader, w.links).election)
	defer cancel()
	w.forgetLeader(ctx, term)
	plan, ok := planVote(servers, w.self, leader)
	if !ok {
		return
	}
	plan.delay = w.links(string(leader)).Trips(2)
	agreed, votes, asking := make(chan struct{}), 0, false
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for w.follows(term, "") { // If the term or the leader has changed, another manager is already being elected.
		if !asking && !time.Now().Before(plan.starts(lost, w.candidate(term), w.timeout)) {
			asking = true
			for _, v := range plan.voters {
				w.calls.Go(func() { w.requestPreVote(ctx, term, v, agreed) })
			}
		}
		select {
		case <-agreed:
			// Raft starts the election only if this node is a follower, which it no longer is if its own
			// election timer has just expired. Forgetting the leader makes the node a follower again.
			if votes++; votes == plan.needed && w.follows(term, "") && w.forgetLeader(ctx, term) {
				w.log.Info("starting election", zap.Duration("after", time.Since(lost)))
				w.sendToLocalRaft(ctx, &raft.TimeoutNowRequest{RPCHeader: header})
				return
			}
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// candidate describes the last follower that requested pre-votes for the next raft term.
func (w *leaderWatch) candidate(term uint64) candidate {
	p := w.asked.Load()
	if p == nil || p.req.Term != term+1 {
		return candidate{}
	}
	index, logTerm := w.lastEntry()
	return candidate{p.at, p.req.LastLogTerm < logTerm || p.req.LastLogTerm == logTerm && p.req.LastLogIndex < index}
}

// requestPreVote sends pre-vote requests to a voter until the voter grants one.
func (w *leaderWatch) requestPreVote(ctx context.Context, term uint64, voter raft.Server, agreed chan<- struct{}) {
	for range notify.NowAndEvery(ctx, askEvery) {
		req := &raft.RequestPreVoteRequest{RPCHeader: header, Term: term + 1}
		req.ID, req.Addr = []byte(w.self), []byte(w.self)
		req.LastLogIndex, req.LastLogTerm = w.lastEntry()
		var resp raft.RequestPreVoteResponse
		if err := w.votes.RequestPreVote(voter.ID, voter.Address, req, &resp); err == nil && resp.Granted {
			select {
			case agreed <- struct{}{}:
			case <-ctx.Done():
			}
			return
		}
	}
}

// lastEntry returns the index and term of the last entry in this node's raft log, or of its latest snapshot
// if that is newer.
func (w *leaderWatch) lastEntry() (index, term uint64) {
	stats := w.raft.Stats()
	for _, of := range []string{"last_log", "last_snapshot"} {
		i, _ := strconv.ParseUint(stats[of+"_index"], 10, 64)
		t, _ := strconv.ParseUint(stats[of+"_term"], 10, 64)
		if i > index {
			index, term = i, t
		}
	}
	return index, term
}

var header = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}

// forgetLeader makes this node's raft instance forget the leader of a term, by sending it a heartbeat that
// names no leader. It returns false if raft has already moved on to another term.
func (w *leaderWatch) forgetLeader(ctx context.Context, term uint64) bool {
	resp, ok := w.sendToLocalRaft(ctx, &raft.AppendEntriesRequest{RPCHeader: header, Term: term}).(*raft.AppendEntriesResponse)
	return ok && resp.Success
}

// sendToLocalRaft passes a message to this node's own raft instance and returns the response. It returns nil if ctx is canceled.
func (w *leaderWatch) sendToLocalRaft(ctx context.Context, command any) any {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case w.rpcs <- raft.RPC{Command: command, RespChan: answer}:
	case <-ctx.Done():
		return nil
	}
	select {
	case a := <-answer:
		return a.Response
	case <-ctx.Done():
		return nil
	}
}
