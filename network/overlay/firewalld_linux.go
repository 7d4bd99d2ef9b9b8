package overlay

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// firewalld, the firewall of Red Hat and SUSE systems, rejects packets from interfaces that are not in a zone
// that accepts them, regardless of other tables. When firewalld reloads, it forgets the interfaces that were
// added at run time. The daemon detects the reload as a firewall change.
const (
	firewalld     = "org.fedoraproject.FirewallD1"
	firewalldPath = "/org/fedoraproject/FirewallD1"
	// firewalldTime is the total timeout for all calls to firewalld, which does not respond while it reloads.
	firewalldTime = 10 * time.Second
	systemBus     = "/run/dbus/system_bus_socket"
)

// acceptingZones are the firewalld zones that accept all traffic: "docker", which the engine creates if it
// detects firewalld, and "trusted", which always exists.
var acceptingZones = []string{"docker", "trusted"}

// zoned lists shoal's network interfaces in firewalld's notation.
var zoned = []string{netkit.IfacePrefix + "+", netkit.Tunnel, netkit.SecondTunnel, netkit.EncryptedTunnel, netkit.WireGuard, netkit.Underlay}

// setZone adds the interfaces in want to the first of acceptingZones that exists in firewalld. It removes
// shoal's other interfaces from that zone, and all of shoal's interfaces from the remaining accepting zones.
func (o *Overlay) setZone(ctx context.Context, want []string) error {
	if _, err := os.Stat(systemBus); err != nil || !o.firewalld {
		return nil // The host has no firewalld, or shoal must not configure it.
	}
	ctx, cancel := context.WithTimeout(ctx, firewalldTime)
	defer cancel()
	bus, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("connect to D-Bus to look for firewalld: %w", err)
	}
	defer bus.Close()
	var runs bool // Check first whether firewalld is running, because any other D-Bus call would start it.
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
