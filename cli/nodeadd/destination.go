package nodeadd

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/shoal-cluster/shoal/cli/command"
)

// destination is a host as ssh knows it. An empty user or port comes from the configuration of ssh.
type destination struct {
	user, host, port string
}

// parseDestination parses [ssh://][USER@]HOST[:PORT].
func parseDestination(text string) (destination, error) {
	invalid := fmt.Errorf("invalid host %q: expected [USER@]HOST[:PORT], such as root@192.0.2.1", text)
	var d destination
	rest := strings.TrimPrefix(text, "ssh://")
	if user, host, ok := strings.CutLast(rest, "@"); ok {
		d.user, rest = user, host
		if !isPlainName(d.user, "@") {
			return destination{}, invalid
		}
	}
	if _, err := netip.ParseAddr(rest); err == nil && isPlainName(rest, ":%") {
		d.host = rest
		return d, nil
	}
	u, err := url.Parse("ssh://" + rest)
	if err != nil || u.Host != rest || !isPlainName(u.Hostname(), ":") {
		return destination{}, invalid
	}
	d.host, d.port = u.Hostname(), u.Port()
	if port, err := strconv.ParseUint(d.port, 10, 16); d.port != "" && (err != nil || port == 0) {
		return destination{}, invalid
	}
	return d, nil
}

// isPlainName reports whether a name is safe to give to ssh, which puts names into the shell line of a ProxyCommand.
func isPlainName(name, alsoAllowed string) bool {
	return name != "" && name[0] != '-' && !strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-"+alsoAllowed, r)
	})
}

// String returns the host and port, which name the host in messages.
func (d destination) String() string {
	host := d.host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	if d.port == "" {
		return host
	}
	return host + ":" + d.port
}

// sshArgs returns the arguments of ssh, without the remote command.
func (d destination) sshArgs() []string {
	// A shared connection that outlived this command would not see the user's new group.
	args := []string{"-T", "-o", "ControlMaster=no", "-o", "ConnectTimeout=30", "-o", "ServerAliveInterval=15"}
	if d.user != "" {
		args = append(args, "-l", d.user)
	}
	if d.port != "" {
		args = append(args, "-p", d.port)
	}
	return append(args, "--", d.host)
}

// daemonURL returns the address of the host's daemon, as "shoal login" stores it.
func (d destination) daemonURL() string {
	u := url.URL{Scheme: "ssh", Host: d.String(), Path: command.DefaultSocket}
	if d.user != "" {
		u.User = url.User(d.user)
	}
	return u.String()
}
