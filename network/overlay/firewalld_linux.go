package overlay

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/godbus/dbus/v5"

	"shoal/network/netkit"
)

// firewalld, the firewall of Red Hat's and SUSE's systems, rejects packets from interfaces
// that are in no accepting zone, whatever other tables decide. A reload makes it forget the
// interfaces that were added to it; we see that as a firewall change.
const (
	firewalld     = "org.fedoraproject.FirewallD1"
	firewalldPath = "/org/fedoraproject/FirewallD1"
	// firewalldTime bounds all calls together: firewalld does not answer while it reloads.
	firewalldTime = 10 * time.Second
	systemBus     = "/run/dbus/system_bus_socket"
)

// acceptingZones accept all traffic: the engine's zone, which it creates if it finds
// firewalld, and one that always exists.
var acceptingZones = []string{"docker", "trusted"}

// zoned are our interfaces in firewalld's notation.
var zoned = []string{netkit.IfacePrefix + "+", netkit.Tunnel, netkit.SecondTunnel, netkit.EncryptedTunnel, netkit.WireGuard, netkit.Underlay}

// setZone puts the interfaces of want into the first accepting zone that exists, and
// removes our other interfaces from it and all of them from the rest.
func (o *Overlay) setZone(ctx context.Context, want []string) error {
	if _, err := os.Stat(systemBus); err != nil || !o.firewalld {
		return nil // no firewalld, or not to be configured
	}
	ctx, cancel := context.WithTimeout(ctx, firewalldTime)
	defer cancel()
	bus, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("ask for firewalld: %w", err)
	}
	defer bus.Close()
	var runs bool // any other call would start it
	if err := bus.BusObject().CallWithContext(ctx, "org.freedesktop.DBus.NameHasOwner", 0, firewalld).Store(&runs); err != nil || !runs {
		return err
	}
	zone := func(method string, args ...any) *dbus.Call {
		return bus.Object(firewalld, firewalldPath).CallWithContext(ctx, firewalld+".zone."+method, dbus.FlagNoAutoStart, args...)
	}
	var zones []string
	if err := zone("getZones").Store(&zones); err != nil {
		return fmt.Errorf("list firewalld's zones: %w", err)
	}
	for _, name := range acceptingZones {
		if !slices.Contains(zones, name) {
			continue
		}
		var have []string
		if err := zone("getInterfaces", name).Store(&have); err != nil {
			return fmt.Errorf("list interfaces of firewalld's zone %s: %w", name, err)
		}
		for _, iface := range zoned {
			there, wanted := slices.Contains(have, iface), slices.Contains(want, iface) && (iface != netkit.Underlay || o.underlayRules != nil)
			switch {
			case wanted && !there:
				err = zone("changeZoneOfInterface", name, iface).Err
			case there && !wanted:
				err = zone("removeInterface", name, iface).Err
			}
			if err != nil {
				return fmt.Errorf("set interface %s in firewalld's zone %s: %w", iface, name, err)
			}
		}
		want = nil
	}
	return nil
}
