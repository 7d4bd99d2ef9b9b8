package play

import (
	"slices"

	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// BeginFault begins a fault of a host, such as Host.KeepOff. A Fault fact holds until the fault has ended.
func (r *Run) BeginFault(h *world.Host, begin func() (end func())) (end func()) {
	endFact := r.Facts.Begin(Fact{Kind: Fault, Host: h.Name})
	endFault := begin()
	return func() {
		endFault()
		endFact()
	}
}

// CutOff disconnects a host from all others until end is called.
func (r *Run) CutOff(h *world.Host) (end func()) {
	return r.BeginFault(h, func() func() {
		one, others := []*world.Host{h}, r.HostsExcept(h)
		r.Tracef("%s is cut off", h.Name)
		mendOut, mendIn := r.CutLinks(one, others), r.CutLinks(others, one)
		return func() {
			r.Tracef("%s is connected again", h.Name)
			mendOut()
			mendIn()
		}
	})
}

// CutLinks drops all packets from some hosts to others until reconnect is called. The caller must declare the fault.
func (r *Run) CutLinks(from, to []*world.Host) (reconnect func()) {
	forAll := func(change func(from, to string)) {
		for _, sender := range from {
			for _, receiver := range to {
				change(sender.Name, receiver.Name)
			}
		}
	}
	forAll(r.Net.Cut)
	return func() { forAll(r.Net.Reconnect) }
}

// HostsExcept returns all hosts but some.
func (r *Run) HostsExcept(some ...*world.Host) []*world.Host {
	return r.hostsWhere(func(h *world.Host) bool { return !slices.Contains(some, h) })
}
