package dns

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	// upstreamTime is the overall timeout for a forwarded DNS query. Container engines stop waiting for this
	// server after four seconds and then do not answer the container.
	upstreamTime = 3500 * time.Millisecond
	// tryTime is the timeout for a query to one upstream name server.
	tryTime = 1500 * time.Millisecond
	// rereadEvery is the minimum interval between two checks for changes in a file that lists name servers.
	rereadEvery = time.Second
)

// upstream holds the name servers for names outside the cluster. These are the servers that the container
// engine's configuration sets for all containers or, if it sets none, the host's name servers.
type upstream struct {
	engine, host serverFile
	self         netip.Addr // this DNS server's own address, which is skipped because queries would loop if the host lists it
}

var errNoServers = errors.New("the host has no name servers in resolv.conf")

// current returns the upstream name servers to query, as host:port.
func (u *upstream) current() (servers []string) {
	named := u.engine.current(engineServers)
	if len(named) == 0 {
		named = u.host.current(hostServers)
	}
	for _, s := range named {
		if s.Addr() != u.self {
			servers = append(servers, s.String())
		}
	}
	return servers
}

// serverFile caches the name servers that are listed in a file, which may change at any time.
type serverFile struct {
	path string

	mu      sync.Mutex
	looked  time.Time
	stamp   time.Time // modification time of the file when it was last read
	size    int64
	missing bool
	servers []netip.AddrPort
}

// current returns the name servers that the file lists. It reads the file again if the file has changed.
func (f *serverFile) current(read func(path string) ([]netip.AddrPort, error)) []netip.AddrPort {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if now.Sub(f.looked) < rereadEvery {
		return f.servers
	}
	f.looked = now
	st, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		if f.missing {
			f.stamp, f.size, f.servers = time.Time{}, 0, nil
		}
		f.missing = true // The file may be in the middle of being replaced, so keep the old servers until the next check.
		return f.servers
	}
	f.missing = false
	if err != nil || st.ModTime().Equal(f.stamp) && st.Size() == f.size {
		return f.servers
	}
	if servers, err := read(f.path); err == nil {
		f.stamp, f.size, f.servers = st.ModTime(), st.Size(), servers
	}
	return f.servers
}

// hostServers returns the name servers that are listed in resolv.conf.
func hostServers(path string) (servers []netip.AddrPort, err error) {
	conf, err := dns.ClientConfigFromFile(path)
	if err != nil {
		return nil, err
	}
	return serversAt(conf.Servers), nil
}

// engineServers returns the name servers that are configured in Docker's daemon.json.
func engineServers(path string) ([]netip.AddrPort, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var conf struct {
		DNS []string `json:"dns"`
	}
	if err := json.Unmarshal(raw, &conf); err != nil {
		return nil, err
	}
	return serversAt(conf.DNS), nil
}

// serversAt parses name server IP addresses and adds the DNS port. It skips entries that are not IP addresses.
func serversAt(addrs []string) (servers []netip.AddrPort) {
	for _, s := range addrs {
		if a, err := netip.ParseAddr(s); err == nil {
			servers = append(servers, netip.AddrPortFrom(a, port))
		}
	}
	return servers
}

// ask queries the upstream name servers in order, up to twice each, until a server answers. It returns a
// REFUSED or SERVFAIL reply only if no server gives a better answer.
func (u *upstream) ask(ctx context.Context, network string, query *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, upstreamTime)
	defer cancel()
	servers := u.current()
	if len(servers) == 0 {
		return nil, errNoServers
	}
	// Use a new query ID and source port. Reusing the client's ID and port would make it easier to forge an answer.
	q := query.Copy()
	var worst *dns.Msg
	var err error
	for _, s := range slices.Concat(servers, servers) {
		q.Id = dns.Id()
		reply, e := exchange(ctx, network, s, q)
		switch {
		case e != nil:
			err = e
		case reply.Rcode == dns.RcodeServerFailure || reply.Rcode == dns.RcodeRefused:
			worst = reply
		default:
			return reply, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	if worst != nil {
		return worst, nil
	}
	return nil, err
}

func exchange(ctx context.Context, network, server string, q *dns.Msg) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, tryTime)
	defer cancel()
	c := dns.Client{Net: network, UDPSize: dns.MinMsgSize}
	if opt := q.IsEdns0(); opt != nil {
		c.UDPSize = max(opt.UDPSize(), dns.MinMsgSize)
	}
	reply, _, err := c.ExchangeContext(ctx, q, server)
	if err != nil {
		return nil, err
	}
	if len(reply.Question) != 1 || !strings.EqualFold(reply.Question[0].Name, q.Question[0].Name) || reply.Question[0].Qtype != q.Question[0].Qtype {
		return nil, errors.New("name server " + server + " sent a reply that does not match the query")
	}
	return reply, nil
}
