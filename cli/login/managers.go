package login

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// managersFile says where the cluster's managers are. It is not a part of loginFile, because any command may
// write it while another command renews the token.
const managersFile = "managers.json"

const (
	// refreshAfter is how old the list of managers may be before a command asks for it again.
	refreshAfter = time.Hour
	// refreshAloneAfter applies while a login knows only one server. Managers may join without this client, and its
	// next command should learn of them.
	refreshAloneAfter = 10 * time.Second
)

// Managers is what a login has learned about the managers of its cluster.
type Managers struct {
	// ClusterID identifies the cluster for a login over SSH, which has no pin.
	ClusterID string `json:",omitempty"`
	// Addrs has the IP addresses of the managers.
	Addrs []string `json:",omitempty"`
	// Destinations includes workers, because they may be promoted.
	Destinations []Destination `json:",omitempty"`
	// Last is the URL of the manager that has answered last. It is empty for the login's own address.
	Last string `json:",omitempty"`
	// IsIncomplete makes the next command ask again, for example because a promotion was still in progress.
	IsIncomplete bool `json:",omitempty"`
	// IsDenied is set if the login's role may not list the managers.
	IsDenied bool `json:",omitempty"`
}

// Destination is a node as the user has named it for ssh. ssh finds its settings and the host's key by that name, and not by
// the IP address.
type Destination struct {
	URL       string
	NodeID    string
	Addr      string `json:",omitempty"` // Addr is the entry of Managers.Addrs that the URL replaces.
	IsManager bool   `json:",omitempty"`
}

// OfCluster returns what is known about a cluster. That is nothing if the login's server had another cluster before.
func (m Managers) OfCluster(id string) Managers {
	if m.ClusterID != id {
		return Managers{ClusterID: id}
	}
	return m
}

// WithDestinations adds destinations. Each replaces earlier ones with the same URL or node.
func (m Managers) WithDestinations(added ...Destination) Managers {
	for _, d := range added {
		isReplaced := func(old Destination) bool { return old.URL == d.URL || old.NodeID == d.NodeID }
		m.Destinations = append(slices.DeleteFunc(slices.Clone(m.Destinations), isReplaced), d)
	}
	return m
}

// WithManagers records which nodes are managers now, and their IP addresses.
func (m Managers) WithManagers(nodes []swarm.Node, addrs []string) Managers {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n swarm.Node) bool { return n.Spec.Role == swarm.NodeRoleWorker })
	m.Addrs = addrs
	m.IsIncomplete = slices.ContainsFunc(nodes, func(n swarm.Node) bool { return n.ManagerStatus == nil })
	m.Destinations = slices.Clone(m.Destinations)
	for i := range m.Destinations {
		d := &m.Destinations[i]
		at := slices.IndexFunc(nodes, func(n swarm.Node) bool { return n.ID == d.NodeID })
		d.IsManager = at >= 0
		if !d.IsManager {
			continue
		}
		if public := api.PublicAddrOf(nodes[at].Spec.Labels); public.IsValid() {
			d.Addr = public.String()
		}
	}
	return m
}

// IsRetired reports whether the server at a URL is known not to be a manager.
func (m Managers) IsRetired(host string) bool {
	return slices.ContainsFunc(m.Destinations, func(d Destination) bool { return d.URL == host && !d.IsManager })
}

// Managers returns what StoreManagers has stored. Without a readable file, the login has only its own address.
func (l *Login) Managers() (managers Managers) {
	if l.Dir == "" {
		return Managers{}
	}
	data, err := bounded.ReadFile(filepath.Join(l.Dir, managersFile), bounded.MaxFile)
	if err != nil || json.Unmarshal(data, &managers) != nil {
		return Managers{}
	}
	return managers
}

// Hosts returns the URLs at which managers are expected, in the order in which to try them. It always includes Host.
func (l *Login) Hosts() (hosts []string) {
	m := l.Managers()
	add := func(host string) {
		if host != "" && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	for _, host := range []string{m.Last, l.Host} {
		if !m.IsRetired(host) {
			add(host)
		}
	}
	for _, d := range m.Destinations {
		if d.IsManager {
			add(d.URL)
		}
	}
	for _, addr := range m.Addrs {
		// A server that has joined again has a new node ID, but is still known to ssh by its name.
		if i := slices.IndexFunc(m.Destinations, func(d Destination) bool { return d.Addr == addr }); i >= 0 {
			add(m.Destinations[i].URL)
		} else {
			add(withIPAddress(l.Host, addr))
		}
	}
	add(l.Host)
	return hosts
}

// withIPAddress replaces the host name in a URL. It returns "" if the URL or the IP address is invalid.
func withIPAddress(address, addr string) string {
	u, err := url.Parse(address)
	ip := net.ParseIP(addr)
	switch {
	case err != nil || ip == nil:
		return ""
	case u.Port() != "":
		u.Host = net.JoinHostPort(addr, u.Port())
	case ip.To4() == nil:
		u.Host = "[" + addr + "]"
	default:
		u.Host = addr
	}
	return u.String()
}

// NeedsManagers reports whether the list of managers is missing, incomplete or old.
func (l *Login) NeedsManagers() bool {
	if l.Dir == "" {
		return false
	}
	info, err := os.Stat(filepath.Join(l.Dir, managersFile))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	known, maxAge := l.Managers(), refreshAfter
	if len(known.Addrs) < 2 && !known.IsDenied {
		maxAge = refreshAloneAfter
	}
	return time.Since(info.ModTime()).Abs() > maxAge || known.IsIncomplete
}

// StoreManagers replaces what the login knows about the managers.
func (l *Login) StoreManagers(managers Managers) error {
	data, err := json.Marshal(managers)
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(l.Dir, managersFile), data)
}

// RememberHost makes later commands begin with a manager that has answered.
func (l *Login) RememberHost(host string) error {
	managers := l.Managers()
	if host == l.Host {
		host = ""
	}
	if managers.Last == host {
		return nil
	}
	managers.Last = host
	return l.StoreManagers(managers)
}
