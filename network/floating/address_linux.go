package floating

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/internal/notify"
)

const (
	// Before it takes an address, a host asks so often whether another machine has it, and waits so long for each
	// answer. Kernels answer within a millisecond, also without a daemon.
	questions  = 2
	answerTime = 20 * time.Millisecond
	// handover is how long the previous holder may take to release an address before it counts as another machine.
	handover = time.Second
	// renewEvery is how often a holder extends the address's lifetime, and repeats its announcement.
	renewEvery = lifetime / 4
	// retryEvery is the pause after a problem.
	retryEvery = 2 * time.Second
)

// early are the pauses after the first announcements, some of which may get lost.
var early = []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, time.Second}

// address is a floating address that should be on this host.
type address struct {
	prefix netip.Prefix
	holder *Holder
	log    *zap.Logger
	wake   notify.Chan // something has changed on this host, or at the managers
	ctx    context.Context
	stop   context.CancelFunc
	done   chan struct{}
}

func newAddress(ctx context.Context, h *Holder, p netip.Prefix) *address {
	ctx, stop := context.WithCancel(ctx)
	return &address{prefix: p, holder: h, log: h.log.With(zap.Stringer("address", p)), wake: notify.NewChan(), ctx: ctx, stop: stop, done: make(chan struct{})}
}

// run holds the address until it is stopped, and leaves it on the host.
func (a *address) run() {
	defer close(a.done)
	defer a.stop()
	for a.ctx.Err() == nil {
		err := a.hold(a.ctx)
		if err == nil {
			continue // it was released, or removed by hand
		}
		if a.ctx.Err() == nil {
			a.problem(err.Error())
		}
		select {
		case <-a.ctx.Done():
		case <-a.wake:
		case <-time.After(retryEvery):
		}
	}
}

func (a *address) problem(text string) {
	a.holder.report(a.prefix.Addr(), func(p *problems) { p.address = text })
}

// hold takes the address, unless it is here already, and keeps it until it is lost. It returns why the address
// cannot be here.
func (a *address) hold(ctx context.Context) error {
	here, err := hostAddrs()
	if err != nil {
		return err
	}
	on, has, err := a.find(here)
	if err != nil {
		return err
	}
	w, err := openWire(on, a.prefix.Addr())
	if err != nil {
		return err
	}
	defer w.Close()
	if !has {
		if !a.holder.isCurrent() {
			return errors.New("waits for the managers")
		}
		if err := a.awaitFree(ctx, w); err != nil {
			return err
		}
		if err := set(on, a.prefix.Addr()); err != nil {
			return err
		}
		a.log.Info("address taken", zap.String("interface", on.name))
	}
	a.problem("")
	return a.keep(ctx, w)
}

// find returns the interface for the address, and whether it is there.
func (a *address) find(here []hostAddr) (on iface, has bool, err error) {
	for _, h := range here {
		if h.addr.Addr() == a.prefix.Addr() && !h.floating {
			return on, false, fmt.Errorf("the host's own configuration has it on %s: remove it there", h.on.name)
		}
	}
	on, found := interfaceIn(here, a.prefix)
	if !found {
		return on, false, fmt.Errorf("no interface that is up is in %s", a.prefix.Masked())
	}
	for _, h := range here {
		has = has || h.addr.Addr() == a.prefix.Addr() && h.on.index == on.index
	}
	return on, has, nil
}

// awaitFree returns when no other machine has the address, or asks for it. If there is a command, one may seem to have
// it: in clouds, routers answer for each address until the command has moved it.
func (a *address) awaitFree(ctx context.Context, w *wire) error {
	pause := answerTime / 4
	for began, silent := time.Now(), 0; silent < questions; {
		asked := time.Now()
		if err := w.ask(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(answerTime):
			// If this process got no time, an answer may wait to be read. One that never gets enough must go on, too.
			late := time.Since(asked) > 2*answerTime && time.Since(began) < handover
			if silent++; len(w.heard) > 0 || late {
				silent = 0
			}
		case m, ok := <-w.heard:
			if !ok {
				return fmt.Errorf("%s went down", w.on.name)
			}
			if silent = 0; time.Since(began) > handover {
				if a.holder.cfg.Command != "" {
					return nil
				}
				return fmt.Errorf("another machine has it: %s on the link of %s", m.from, w.on.name)
			}
			if !notify.Sleep(ctx, pause) {
				return ctx.Err()
			}
			pause = min(2*pause, handover/10)
		}
	}
	return nil
}

// keep announces the address and extends its lifetime until it has to go, or is gone.
func (a *address) keep(ctx context.Context, w *wire) error {
	var command sync.WaitGroup
	defer command.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	told := a.holder.cfg.Command == ""
	claimed, rounds := false, 0 // whether another machine has claimed the address since the last round, and in how many in a row
	timer := time.NewTimer(0)
	defer timer.Stop()
	for n := 0; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case m, ok := <-w.heard:
			switch {
			case !ok:
				return errors.Join(fmt.Errorf("%s went down", w.on.name), unset(w.on, w.addr))
			case m.message == claims:
				if claimed = true; rounds > 1 {
					a.problem(fmt.Sprintf("another machine has it, too: %s on the link of %s", m.from, w.on.name))
				}
			case !a.holder.isCurrent():
				// The managers cannot reach this node, and have assigned the address to the one that asks.
				a.log.Info("address released, as another machine asks for it while no manager can be reached", zap.Stringer("machine", m.from))
				return unset(w.on, w.addr)
			}
		case <-a.wake:
			if here, err := a.remains(w); !here {
				return err
			}
		case <-timer.C:
			if here, err := a.remains(w); !here {
				return err
			}
			if err := set(w.on, w.addr); err != nil {
				return err
			}
			if rounds++; !claimed {
				rounds = 0
				a.problem("")
			}
			claimed = false
			if a.holder.isCurrent() {
				if !told {
					told = true
					command.Go(func() { a.tell(ctx, w.on) })
				}
				a.assert(w, n >= len(early))
			}
			pause := renewEvery
			if n < len(early) {
				pause = early[n]
				n++
			}
			timer.Reset(pause)
		}
	}
}

// assert announces the address. With ask, a node that has it because it was cut off from the managers
// releases it. A link that is too busy to take the message gets the next one.
func (a *address) assert(w *wire, ask bool) {
	err := w.announce()
	if ask {
		err = errors.Join(err, w.ask())
	}
	if err != nil {
		a.log.Debug("cannot announce an address; repeating it", zap.Error(err))
	}
}

// remains reports whether the address is still on its interface. If that has lost its link, the address is removed:
// when the link returns, another node may have it.
func (a *address) remains(w *wire) (bool, error) {
	here, err := hostAddrs()
	if err != nil {
		a.log.Warn("cannot read this host's addresses; retrying", zap.Error(err))
		return true, nil
	}
	on, has, err := a.find(here)
	if err == nil && on.index == w.on.index && on.mac.String() == w.on.mac.String() {
		return has, nil
	}
	if gone := unset(w.on, w.addr); gone != nil {
		return false, gone
	}
	return false, err
}
