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

	"shoal/cluster/lib/bounded"
)

// managersFile has the IP addresses of the cluster's managers. It is not a part of loginFile, because any command may
// write it while another command renews the token.
const managersFile = "managers.json"

// refreshAfter is how old the list of managers may be before a command asks for it again.
const refreshAfter = time.Hour

// Managers is what a login has learned about the managers of its cluster.
type Managers struct {
	// ClusterID identifies the cluster for a login over SSH, which has no pin.
	ClusterID string   `json:",omitempty"`
	Addrs     []string `json:",omitempty"`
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

// OtherHosts returns the URLs at which the other managers are expected: those of Host with their IP addresses.
func (l *Login) OtherHosts() (hosts []string) {
	u, err := url.Parse(l.Host)
	if err != nil {
		return nil
	}
	for _, addr := range l.Managers().Addrs {
		ip := net.ParseIP(addr)
		if ip == nil || addr == u.Hostname() {
			continue
		}
		other := *u
		switch {
		case u.Port() != "":
			other.Host = net.JoinHostPort(addr, u.Port())
		case ip.To4() == nil:
			other.Host = "[" + addr + "]"
		default:
			other.Host = addr
		}
		hosts = append(hosts, other.String())
	}
	return hosts
}

// NeedsManagers reports whether the list of managers is missing or old.
func (l *Login) NeedsManagers() bool {
	if l.Dir == "" {
		return false
	}
	info, err := os.Stat(filepath.Join(l.Dir, managersFile))
	return errors.Is(err, fs.ErrNotExist) || err == nil && time.Since(info.ModTime()).Abs() > refreshAfter
}

// StoreManagers replaces the IP addresses of the managers.
func (l *Login) StoreManagers(clusterID string, addrs []string) error {
	if len(addrs) < 2 {
		addrs = nil // The only manager is the one at Host.
	}
	data, err := json.Marshal(Managers{ClusterID: clusterID, Addrs: slices.Sorted(slices.Values(addrs))})
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(l.Dir, managersFile), data)
}
