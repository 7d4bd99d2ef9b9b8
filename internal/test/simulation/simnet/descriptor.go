package simnet

import (
	"net"
	"os"
	"sync"
	"time"
)

// descriptor is the part that all kinds of sockets share: blocking calls, their deadlines, and being closed.
type descriptor struct {
	process *Process
	changed sync.Cond // changed wakes the calls that are blocked on the socket.
	closed  bool

	readDeadline, writeDeadline time.Time
	// alarm wakes blocked calls at alarmAt, which is zero if the alarm is not set. Most deadlines are moved
	// before they expire, so the alarm is set only when a call blocks, and may go off too early.
	alarm   *time.Timer
	alarmAt time.Time
}

// open makes p the owner of socket s, which contains d.
func (d *descriptor) open(p *Process, s socket) {
	d.process, d.changed.L = p, &p.network.mu
	p.sockets[s] = struct{}{}
}

// release closes socket s, which contains d.
func (d *descriptor) release(s socket) {
	d.closed = true
	delete(d.process.sockets, s)
	if d.alarm != nil {
		d.alarm.Stop()
	}
	d.changed.Broadcast()
}

// check returns the error that ends a call with this deadline, if there is one.
func (d *descriptor) check(deadline time.Time) error {
	switch {
	case d.closed:
		return net.ErrClosed
	case !deadline.IsZero() && time.Until(deadline) <= 0:
		return os.ErrDeadlineExceeded
	}
	return nil
}

// wait blocks until the socket may have changed or the deadline may have expired.
func (d *descriptor) wait(deadline time.Time) {
	if !deadline.IsZero() && (d.alarmAt.IsZero() || deadline.Before(d.alarmAt)) {
		d.alarmAt = deadline
		if d.alarm == nil {
			d.alarm = time.AfterFunc(time.Until(deadline), d.onAlarm)
		} else {
			d.alarm.Reset(time.Until(deadline))
		}
	}
	d.changed.Wait()
	d.process.waitWhilePaused()
}

func (d *descriptor) onAlarm() {
	d.changed.L.Lock()
	defer d.changed.L.Unlock()
	d.alarmAt = time.Time{}
	d.changed.Broadcast()
}

func (d *descriptor) SetReadDeadline(t time.Time) error { return d.setDeadline(&d.readDeadline, t) }

func (d *descriptor) SetWriteDeadline(t time.Time) error { return d.setDeadline(&d.writeDeadline, t) }

func (d *descriptor) SetDeadline(t time.Time) error {
	if err := d.SetReadDeadline(t); err != nil {
		return err
	}
	return d.SetWriteDeadline(t)
}

func (d *descriptor) setDeadline(deadline *time.Time, t time.Time) error {
	d.changed.L.Lock()
	defer d.changed.L.Unlock()
	if d.closed {
		return &net.OpError{Op: "set", Err: net.ErrClosed}
	}
	isSooner := !t.IsZero() && (deadline.IsZero() || t.Before(*deadline))
	*deadline = t
	if isSooner {
		d.changed.Broadcast()
	}
	return nil
}
