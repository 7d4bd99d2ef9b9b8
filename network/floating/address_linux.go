package floating

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// Before a host takes a floating IP, it probes the local network to find out whether another machine is
	// using the IP. These constants are the number of probes and the time to wait for each reply. Kernels
	// reply within a millisecond, even if no daemon is running.
	conflictProbes = 2
	answerTime     = 20 * time.Millisecond
	// handover is how long the previous holder may take to release a floating IP. After that time, it is
	// treated as an unrelated machine that is using the IP.
	handover = time.Second
	// renewEvery is how often the holder of a floating IP extends the IP's lifetime in the kernel and
	// announces the IP again.
	renewEvery = lifetime / 4
	// mayExpireAfter is the earliest expiry of a renewed floating IP. The kernel counts in whole seconds.
	mayExpireAfter = lifetime - time.Second
	// retryEvery is the delay before another attempt to take a floating IP after an error.
	retryEvery = 2 * time.Second
)

// early lists the short delays after the first announcements of a floating IP. They are repeated quickly
// because some may get lost.
var early = []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, time.Second}

// address is a floating IP that this host should hold.
type address struct {
	prefix netip.Prefix
	holder *Holder
	log    *zap.Logger
	wake   notify.Chan // notified when the host's interfaces or the state from the managers change
	// inSubnet is set once an interface has been found in the floating IP's subnet. If that interface goes
	// down later, the IP is not moved to an interface outside the subnet.
	inSubnet bool
}

func newAddress(h *Holder, p netip.Prefix) *address {
	return &address{prefix: p, holder: h, log: h.log.With(zap.Stringer("address", p)), wake: notify.NewChan()}
}

// run holds the floating IP until it is stopped. The IP stays on the interface when run returns.
func (a *address) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := a.hold(ctx)
		if err == nil {
			continue // The floating IP was released or removed manually.
		}
		if ctx.Err() == nil {
			a.problem(err.Error())
		}
		select {
		case <-ctx.Done():
		case <-a.wake:
		case <-time.After(retryEvery):
		}
	}
}

func (a *address) problem(text string) {
	a.holder.report(a.prefix.Addr(), func(p *problems) { p.address = text })
}

// hold adds the floating IP to this host, unless the host already has it, and maintains the IP until it is
// lost. The error explains why this host cannot hold the IP.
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
			return errors.New("waiting for the managers")
		}
		if err := a.awaitFree(ctx, w); err != nil {
			return err
		}
		if err := set(on, a.prefix.Addr()); err != nil {
			return err
		}
		a.log.Info("floating IP acquired", zap.String("interface", on.name))
	}
	a.problem("")
	return a.keep(ctx, w)
}

// find returns the interface that the floating IP belongs on, and reports whether the interface already has the IP.
func (a *address) find(here []hostAddr) (on iface, has bool, err error) {
	for _, h := range here {
		if h.addr.Addr() == a.prefix.Addr() && !h.floating {
			return on, false, fmt.Errorf("the host's own network configuration already has this IP address on %s: "+
				"remove it from that configuration", h.on.name)
		}
	}
	on, found := interfaceIn(here, a.prefix)
	switch {
	case found:
		a.inSubnet = true
	case a.holder.cfg.Command != "" && !a.inSubnet:
		if on, err = interfaceForRouted(here, a.prefix.Addr()); err != nil {
			return on, false, err
		}
	default:
		return on, false, fmt.Errorf("no interface that is up has an IP address in subnet %s", a.prefix.Masked())
	}
	for _, h := range here {
		has = has || h.addr.Addr() == a.prefix.Addr() && h.on.index == on.index
	}
	return on, has, nil
}

// awaitFree waits until no other machine uses the floating IP or probes for it. If an address command is
// configured, it also returns when another machine still seems to have the IP, because cloud routers reply
// for every address until the command has moved it.
func (a *address) awaitFree(ctx context.Context, w *wire) error {
	backoff := reconcile.Backoff{Min: answerTime / 4, Max: handover / 10}
	for began, silent := time.Now(), 0; silent < conflictProbes; {
		asked := time.Now()
		if err := w.ask(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(answerTime):
			// If this process was starved of CPU, an unread reply may be pending, so restart the probes. Do
			// that only for a limited time, so that a process that is always starved still makes progress.
			late := time.Since(asked) > 2*answerTime && time.Since(began) < handover
			if silent++; len(w.heard) > 0 || late {
				silent = 0
			}
		case m, ok := <-w.heard:
			if !ok {
				return fmt.Errorf("interface %s went down", w.on.name)
			}
			if silent = 0; time.Since(began) > handover {
				if a.holder.cfg.Command != "" {
					return nil
				}
				return fmt.Errorf("another machine is using this IP address: %s on the network of interface %s", m.from, w.on.name)
			}
			if !backoff.Wait(ctx) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// keep announces the floating IP and extends its lifetime until the IP must be released or has disappeared.
func (a *address) keep(ctx context.Context, w *wire) error {
	var command sync.WaitGroup
	defer command.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	told := a.holder.cfg.Command == ""
	// whether another machine has claimed the floating IP since the last round, and for how many consecutive rounds
	claimed, rounds := false, 0
	renewed := time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for n := 0; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case m, ok := <-w.heard:
			switch {
			case !ok:
				return errors.Join(fmt.Errorf("interface %s went down", w.on.name), unset(w.on, w.addr))
			case m.message == claims:
				if claimed = true; rounds > 1 {
					a.problem(fmt.Sprintf("another machine is also using this IP address: %s on the network of interface %s", m.from, w.on.name))
				}
			case !a.holder.isCurrent():
				// The managers cannot reach this node and have reassigned the floating IP to the node that is
				// probing for it.
				a.log.Info("floating IP released because another machine is probing for it and no manager is reachable", zap.Stringer("machine", m.from))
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
			renewing := time.Now()
			if err := set(w.on, w.addr); err != nil {
				return err
			}
			if time.Since(renewed) > mayExpireAfter {
				// The process was suspended, possibly after the check above. Then set has added an expired IP
				// again, which another node may hold by now. The caller probes before it takes the IP back.
				return unset(w.on, w.addr)
			}
			renewed = renewing
			if rounds++; !claimed {
				rounds = 0
				a.problem("")
			}
			claimed = false
			if a.holder.isCurrent() {
				if !told {
					told = true
					command.Go(func() { a.runCommandUntilSuccess(ctx, w.on) })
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

// assert announces the floating IP on the local network. If the parameter ask is true, it also sends an
// address probe. A node that has lost contact with the managers but still holds the floating IP releases the
// IP when it sees that probe. If the link is too busy to send a message, the error is tolerated because the
// announcement is repeated later.
func (a *address) assert(w *wire, ask bool) {
	err := w.announce()
	if ask {
		err = errors.Join(err, w.ask())
	}
	if err != nil {
		a.log.Debug("cannot announce a floating IP; retrying", zap.Error(err))
	}
}

// remains reports whether the floating IP is still on its interface. If the interface has lost its link,
// remains removes the IP, because another node may hold it by the time the link returns.
func (a *address) remains(w *wire) (bool, error) {
	here, err := hostAddrs()
	if err != nil {
		a.log.Warn("cannot read this host's IP addresses; retrying", zap.Error(err))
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
