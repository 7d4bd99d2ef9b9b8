package wireguard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/lib/helper"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Device is this node's WireGuard device.
type Device struct {
	name   string
	helper []string
	told   map[Key]netip.AddrPort
	// control is kept open, because the kernel searches for a module every time a program asks whether it
	// supports WireGuard.
	control *wgctrl.Client
}

// New returns a Device. Set and Remove must not be called concurrently. helper is the command that is used on
// kernels without WireGuard. The device's name is appended to the command, which must call Serve with that
// name.
func New(name string, helper ...string) *Device {
	return &Device{name: name, helper: helper, told: map[Key]netip.AddrPort{}}
}

// startTime is the timeout for the userspace WireGuard helper process to start.
const startTime = 5 * time.Second

// Set creates or updates the WireGuard device and returns its interface index. On a running device, it
// changes the private key last, because the caller changes the tunnel's source address right afterwards.
func (d *Device) Set(c Config) (index int, err error) {
	if d.control == nil {
		if d.control, err = wgctrl.New(); err != nil {
			return 0, fmt.Errorf("open the WireGuard control interface: %w", err)
		}
	}
	wg := d.control
	link, have, err := d.find(wg)
	if err != nil {
		return 0, err
	}
	if have == nil {
		if link, have, err = d.make(wg, link, c); err != nil {
			return 0, err
		}
	}
	index = link.Attrs().Index
	if link.Attrs().Flags&net.FlagUp != 0 {
		return index, errors.Join(d.tune(link, c), d.configure(wg, have, c))
	}
	// Configure the device before bringing it up, because the configuration sets the port that it opens.
	if err := d.configure(wg, have, c); err != nil {
		return 0, err
	}
	if err := d.tune(link, c); err != nil {
		return 0, err
	}
	startHandshakes(index, c.Peers)
	return index, nil
}

// startHandshakes makes a new device contact all peers immediately. Peers may still have a session with the
// previous device under the same key, and their packets would be lost for fifteen seconds.
func startHandshakes(index int, peers []Peer) {
	for _, p := range peers {
		// Use the interface index as the zone, because Go caches interface names for a while.
		to := &net.UDPAddr{IP: Address(p.Key).AsSlice(), Port: discard, Zone: strconv.Itoa(index)}
		if c, err := net.DialUDP("udp6", nil, to); err == nil {
			_, _ = c.Write([]byte{0}) // Ignore errors: this packet may be lost like any other.
			_ = c.Close()
		}
	}
}

// discard is the port of the discard protocol.
const discard = 9

func (d *Device) configure(wg *wgctrl.Client, have *wgtypes.Device, c Config) error {
	if change, any := plan(have, c, d.told); any {
		if err := wg.ConfigureDevice(d.name, change); err != nil {
			return fmt.Errorf("configure %s: %w", d.name, err)
		}
	}
	clear(d.told)
	for _, p := range c.Peers {
		d.told[p.Key] = p.Endpoint
	}
	return nil
}

// find returns the interface and the WireGuard device, or nil if they do not exist. If an interface with that
// name exists but is not a WireGuard device, it returns only the interface.
func (d *Device) find(wg *wgctrl.Client) (netlink.Link, *wgtypes.Device, error) {
	link, err := netlink.LinkByName(d.name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("find %s: %w", d.name, err)
	}
	have, err := wg.Device(d.name)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, unix.EOPNOTSUPP) {
			return nil, nil, fmt.Errorf("read %s: %w", d.name, err)
		}
		return link, nil, nil
	}
	return link, have, nil
}

// make creates the WireGuard device and replaces any existing interface with the same name.
func (d *Device) make(wg *wgctrl.Client, instead netlink.Link, c Config) (netlink.Link, *wgtypes.Device, error) {
	if instead != nil {
		if err := remove(instead); err != nil {
			return nil, nil, err
		}
	}
	clear(d.told)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = d.name
	err := netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = d.start(wg, c)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("create interface %s: %w", d.name, err)
	}
	link, have, err := d.find(wg)
	if err == nil && have == nil {
		err = fmt.Errorf("%s disappeared right after it was created", d.name)
	}
	return link, have, err
}

// start starts the userspace WireGuard helper process and waits until its device is available.
func (d *Device) start(wg *wgctrl.Client, c Config) error {
	if len(d.helper) == 0 {
		return errors.New("the kernel has no WireGuard")
	}
	if err := checkPortFree(c.Port); err != nil { // Check the port here, because the helper process could only log the error.
		return err
	}
	process, err := helper.Start(helper.Command{Args: append(slices.Clone(d.helper), d.name)})
	if err != nil {
		return fmt.Errorf("start the userspace WireGuard process: %w", err)
	}
	return process.AwaitReady(context.Background(), "the process that serves WireGuard", startTime, func() (bool, error) {
		_, have, err := d.find(wg)
		return have != nil, err
	})
}

// checkPortFree returns an error if the port is in use.
func checkPortFree(port uint16) error {
	c, err := net.ListenPacket("udp4", netip.AddrPortFrom(netip.IPv4Unspecified(), port).String())
	if err != nil {
		return fmt.Errorf("open UDP port %d, which encrypted networks need: %w", port, err)
	}
	return c.Close()
}

// tune brings the interface up, with its addresses and MTU.
func (d *Device) tune(link netlink.Link, c Config) error {
	if link.Attrs().MTU != c.MTU {
		if err := netlink.LinkSetMTU(link, c.MTU); err != nil {
			return fmt.Errorf("set the MTU of %s to %d: %w", d.name, c.MTU, err)
		}
	}
	v6 := []string{"net", "ipv6", "conf", d.name}
	err := errors.Join(
		netkit.Sysctl("0", append(v6, "disable_ipv6")...), // Enable IPv6 even if the host disables it by default.
		netkit.Sysctl("1", append(v6, "addr_gen_mode")...),
		netkit.Sysctl("0", append(v6, "accept_ra")...),
		netkit.Sysctl("0", append(v6, "forwarding")...),
	)
	if err != nil {
		return fmt.Errorf("set up %s: %w", d.name, err)
	}
	if link.Attrs().Flags&net.FlagUp == 0 {
		if err := netlink.LinkSetUp(link); err != nil {
			return fmt.Errorf("bring up %s: %w", d.name, err)
		}
	}
	return d.setAddresses(link, c.Own)
}

// setAddresses sets the device's IP addresses to the addresses that are derived from the node's public keys.
func (d *Device) setAddresses(link netlink.Link, own []Key) error {
	missing := map[netip.Addr]bool{}
	for _, k := range own {
		missing[Address(k)] = true
	}
	have, err := netkit.Dump(func() ([]netlink.Addr, error) { return netlink.AddrList(link, netlink.FAMILY_ALL) })
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", d.name, err)
	}
	for _, h := range have {
		a, _ := netip.AddrFromSlice(h.IP)
		if missing[a] {
			delete(missing, a)
			continue
		}
		if err := netlink.AddrDel(link, &h); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("remove address %s of %s: %w", h.IP, d.name, err)
		}
	}
	for a := range missing {
		// No other node can have this address, so skip duplicate address detection and its delay.
		addr := &netlink.Addr{IPNet: netkit.IPNet(netip.PrefixFrom(a, 64)), Flags: unix.IFA_F_NODAD}
		if err := netlink.AddrReplace(link, addr); err != nil {
			return fmt.Errorf("address %s of %s: %w", a, d.name, err)
		}
	}
	return nil
}

// Private returns the private key of an existing device, such as a device that a previous daemon created. It
// returns the zero key if the device does not exist.
func (d *Device) Private() (Key, error) {
	have, err := d.State()
	if err != nil || have == nil {
		return Key{}, err
	}
	return have.PrivateKey, nil
}

// State returns the current state of the WireGuard device, or nil if the device does not exist.
func (d *Device) State() (*wgtypes.Device, error) {
	wg, err := wgctrl.New()
	if err != nil {
		return nil, fmt.Errorf("open the WireGuard control interface: %w", err)
	}
	defer wg.Close()
	_, have, err := d.find(wg)
	return have, err
}

// Remove removes the WireGuard device. If a userspace helper process runs the device, that process exits.
func (d *Device) Remove() error {
	clear(d.told)
	if d.control != nil {
		_ = d.control.Close() // The device is being removed, so the control client is no longer needed.
		d.control = nil
	}
	link, err := netlink.LinkByName(d.name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find %s: %w", d.name, err)
	}
	return remove(link)
}

func remove(link netlink.Link) error {
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove %s: %w", link.Attrs().Name, err)
	}
	return nil
}
