package cluster

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"shoal/internal/notify"
)

// Prober is a raft transport that can tell whether another manager is dead. With any other
// transport, only raft's timers count.
type Prober interface {
	// Streams returns how many streams a manager has open to this one, the round trip to
	// it if known, and a channel that closes when a stream has ended.
	Streams(nodeID string) (open int, roundTrip time.Duration, ended <-chan struct{})
	// Probe connects to a manager's port, and returns an error if its host does not answer.
	// refused reports whether no process listens there.
	Probe(ctx context.Context, nodeID string) (refused bool, err error)
}

const (
	// probeEvery is the interval between connection attempts to a suspected leader.
	probeEvery = 25 * time.Millisecond
	// probeLate is the delay of a probe from which this node itself got no CPU, and so may
	// not have received an answer.
	probeLate = 2 * probeEvery
	// askEvery is the interval between requests to a voter that refused: it may find out
	// later that the leader is lost.
	askEvery = 10 * time.Millisecond
)

// leaderWatch starts an election as soon as the leader is lost. It uses only messages that
// raft knows:
//
//  1. Each follower that finds the leader lost makes its own raft forget it, so that it
//     agrees to an election. If the leader lives, its next heartbeat undoes that.
//  2. One asks the others whether they would vote for it. That is raft's pre-vote, which
//     changes nothing, and which all refuse that have a leader.
//  3. If a majority agrees, it tells its own raft to begin the election, as in a leadership
//     transfer.
type leaderWatch struct {
	raft    *raft.Raft
	self    raft.ServerID
	timeout time.Duration
	links   Links
	prober  Prober
	votes   raft.WithPreVote
	rpcs    chan<- raft.RPC // to this node's raft
	changed *signal         // fires when the known leader changes
	log     *zap.Logger

	asked atomic.Pointer[preVote] // the last request of another follower that raft considered
	calls sync.WaitGroup          // to other voters
}

type preVote struct {
	at  time.Time
	req raft.RequestPreVoteRequest
}

// watchLeader runs until stop closes, which must be after the transport was closed.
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
			if _, leader := w.raft.LeaderWithID(); leader == "" { // otherwise raft refuses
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

// leader returns the current term, and its leader if that is known.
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

func (w *leaderWatch) signs(leader raft.ServerID) (s leaderSigns, ended <-chan struct{}) {
	s.silent = time.Since(w.raft.LastContact())
	s.streams, s.roundTrip, ended = w.prober.Streams(string(leader))
	l := w.links(string(leader))
	s.roundTrip, s.outage = max(s.roundTrip, l.Trips(1)), l.Outage()
	return s, ended
}

// watch returns why the leader is lost, or nothing when raft itself has dropped it.
func (w *leaderWatch) watch(ctx context.Context, term uint64, leader raft.ServerID) (why string) {
	var examined time.Time // the last message after which the leader's host answered a probe
	for {
		changed := w.changed.next()
		if ctx.Err() != nil || !w.follows(term, leader) {
			return ""
		}
		s, ended := w.signs(leader)
		last := w.raft.LastContact()
		wait := s.suspicious(w.timeout) - s.silent
		if s.streams == 0 || wait <= 0 && last != examined {
			if why := w.examine(ctx, term, leader); why != "" {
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

// examine probes a suspected leader's host until it is certain that the leader is lost, and
// why, or that it is not.
func (w *leaderWatch) examine(ctx context.Context, term uint64, leader raft.ServerID) (why string) {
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
	refused, accepted := false, false // by the last answer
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

// replace starts an election, unless another follower does. If it has none after an
// election timeout, raft's timers go on.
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
	for w.follows(term, "") { // otherwise another is being elected
		if !asking && !time.Now().Before(plan.starts(lost, w.candidate(term), w.timeout)) {
			asking = true
			for _, v := range plan.voters {
				w.calls.Go(func() { w.ask(ctx, term, v, agreed) })
			}
		}
		select {
		case <-agreed:
			// raft begins only as a follower, which it no longer is if its own timer has
			// just ended. Forgetting the leader makes it one.
			if votes++; votes == plan.needed && w.follows(term, "") && w.forgetLeader(ctx, term) {
				w.log.Info("starting election", zap.Duration("after", time.Since(lost)))
				w.tell(ctx, &raft.TimeoutNowRequest{RPCHeader: header})
				return
			}
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// candidate returns the last follower that asked for votes for the next term.
func (w *leaderWatch) candidate(term uint64) candidate {
	p := w.asked.Load()
	if p == nil || p.req.Term != term+1 {
		return candidate{}
	}
	index, logTerm := w.lastEntry()
	return candidate{p.at, p.req.LastLogTerm < logTerm || p.req.LastLogTerm == logTerm && p.req.LastLogIndex < index}
}

// ask asks a voter for its vote until it agrees.
func (w *leaderWatch) ask(ctx context.Context, term uint64, voter raft.Server, agreed chan<- struct{}) {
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

// lastEntry returns the end of this node's log, which may be that of a snapshot.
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

// forgetLeader makes this node's raft forget the leader of a term, by a heartbeat that names
// none. It returns false if raft has left the term.
func (w *leaderWatch) forgetLeader(ctx context.Context, term uint64) bool {
	resp, ok := w.tell(ctx, &raft.AppendEntriesRequest{RPCHeader: header, Term: term}).(*raft.AppendEntriesResponse)
	return ok && resp.Success
}

// tell passes a message to this node's raft and returns the answer, nil if ctx ends.
func (w *leaderWatch) tell(ctx context.Context, command any) any {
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
