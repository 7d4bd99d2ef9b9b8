package docker

import (
	"context"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

const (
	// enginePingInterval is the interval between pings of the engine. While the engine does not respond, the shorter
	// interval engineRetryInterval is used, so that the node gets tasks again as soon as the engine is back.
	enginePingInterval  = time.Second
	engineRetryInterval = 200 * time.Millisecond
	// describeEvery is the interval between requests for the engine's system info. The interval is long
	// because labels and plugins rarely change, and the engine runs external commands to answer the request.
	describeEvery = 30 * time.Second
	// pingTime and describeTime are the timeouts for pinging the engine and for requesting its system info. A
	// request that times out is retried.
	pingTime     = 5 * time.Second
	describeTime = 10 * time.Second
)

// healthCheckedEngine is the part of an engine that WatchHealth needs.
type healthCheckedEngine interface {
	Ping(ctx context.Context) error
	Describe(ctx context.Context) (swarm.NodeDescription, error)
	Reconnects() uint64
}

// EngineStatus holds the health and the latest description of a node's Docker engine.
type EngineStatus struct {
	Description *swarm.NodeDescription // the last description received from the engine; nil if none has been received

	state engineState
	why   string // the reason for the states engineSilent and engineGone
}

// Problem returns the reason why the engine should temporarily get no new tasks (silent), or the reason why
// it cannot run tasks at all (gone). Both results are "" while the engine is responding.
func (s EngineStatus) Problem() (silent, gone string) {
	switch s.state {
	case engineSilent:
		return s.why, ""
	case engineGone:
		return "", s.why
	}
	return "", ""
}

// engineAnswer is the result of a ping or a system info request to the engine.
type engineAnswer struct {
	description *swarm.NodeDescription // nil for a ping
	err         error
}

// WatchHealth monitors an engine's health and description until ctx is canceled, and calls tell with each
// result. Requests run in the background, so a slow response does not delay the health evaluation. If the
// optional function relaxed returns a channel, a healthy engine is pinged less often until that channel is closed.
func WatchHealth(ctx context.Context, e healthCheckedEngine, relaxed func() <-chan struct{}, log *zap.Logger, tell func(EngineStatus)) {
	var asks sync.WaitGroup
	defer asks.Wait()
	answers := make(chan engineAnswer)
	ask := func(patience time.Duration, question func(context.Context) engineAnswer) {
		asks.Go(func() {
			bounded, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			select {
			case answers <- question(bounded):
			case <-ctx.Done():
			}
		})
	}
	ping := func(ctx context.Context) engineAnswer { return engineAnswer{err: e.Ping(ctx)} }
	describe := func(ctx context.Context) engineAnswer {
		d, err := e.Describe(ctx)
		return engineAnswer{&d, err}
	}
	var (
		life       engineHealth
		word       EngineStatus
		described  time.Time // time of the last description; zero if the engine may have been replaced since
		describing bool
		reconnects uint64 // the engine's count when the last description was requested
		relaxedEnd <-chan struct{}
	)
	look, turn := time.NewTimer(0), time.NewTimer(0)
	defer look.Stop()
	defer turn.Stop()
	for {
		var now time.Time
		select {
		case <-ctx.Done():
			return
		case <-turn.C:
			now = time.Now()
		case <-relaxedEnd:
			relaxedEnd = nil
			look.Reset(poll.Delay(enginePingInterval))
			continue
		case <-look.C:
			now = time.Now()
			relaxedEnd = nil
			life.asked(now)
			ask(pingTime, ping)
		case a := <-answers:
			now = time.Now()
			describing = describing && a.description == nil
			switch {
			case a.err != nil:
				life.fails(now, a.err)
				described = time.Time{}
			case a.description != nil:
				life.answers(now)
				word.Description, described = a.description, now
			case !described.IsZero():
				life.answers(now)
			}
			if a.description != nil {
				break
			}
			// An engine can restart between two pings, and may then have other runtimes, labels or plugins.
			outdated := now.Sub(described) >= describeEvery || e.Reconnects() != reconnects
			if a.err == nil && !describing && outdated {
				describing = true
				reconnects = e.Reconnects()
				ask(describeTime, describe)
			}
			look.Reset(poll.Delay(enginePingInterval))
			if !life.pendingSince.IsZero() {
				look.Reset(engineRetryInterval)
			} else if relaxed != nil && life.state == engineAnswers && !describing {
				if relaxedEnd = relaxed(); relaxedEnd != nil {
					look.Reset(poll.Delay(poll.Relaxed))
				}
			}
		}
		turn.Stop()
		if next := life.evaluate(now); !next.IsZero() {
			turn.Reset(time.Until(next))
		}
		if life.state == engineUnknown {
			continue
		}
		if life.state != word.state {
			logEngine(log, &life)
		}
		word.state, word.why = life.state, life.why
		tell(word)
	}
}

func logEngine(log *zap.Logger, l *engineHealth) {
	if l.state == engineAnswers {
		log.Info("the engine answers")
	} else {
		log.Warn("the engine cannot run tasks", zap.String("reason", l.why))
	}
}
