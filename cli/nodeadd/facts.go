package nodeadd

import (
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// facts is what was found on a host before any change.
type facts struct {
	hostname, system, machine, kernel string

	bootID         string
	hasSystemd     bool
	packageManager string // apt-get, dnf, zypper or ""
	firewall       string // the name of an active firewall
	tcp, udp       []int  // ports that are in use
	clockAhead     time.Duration
	publicAddr     netip.Addr // zero if ssh has not reached the host at a public IPv4 address

	dataDir                    string // the data directory, or /var/lib if there is none yet
	freeDataMB, freeProgramsMB int

	engine       string // the version of Docker, or "" if it is missing
	engineSwarm  string // the state of the engine's own swarm mode
	engineIsSnap bool
	// hasNoEnginePackage is set if no repository of dnf has Docker.
	hasNoEnginePackage bool

	binary      string       // the path of shoal, or "" if it is missing
	packageKind release.Kind // the kind of package that owns the binary, or ""
	isHeld      bool         // set after "apt-mark hold shoal"
	// cannotUnpack is set if the daemon has no program to unpack its kind of package.
	cannotUnpack bool
	installed    string // the binary's version
	running      string // the daemon's version, or "" if no daemon answers
	unitActive   bool
	dataFormat   int // 0 if the host has no data of a cluster
	swarm        swarm.Info
}

// isMember reports whether the host is a node of any cluster.
func (f facts) isMember() bool {
	return f.dataFormat > 0 || f.swarm.NodeID != "" || f.swarm.LocalNodeState == swarm.LocalNodeStateLocked
}

// account describes the SSH session on a host, before sudo.
type account struct {
	user          string
	isRoot        bool
	inDockerGroup bool
	serverAddr    netip.Addr // the host's own address at which ssh has reached it
	serverPort    string
}

const accountScript = `echo "user=$(id -un)"; echo "uid=$(id -u)"; echo "groups= $(id -Gn) "; echo "ssh=${SSH_CONNECTION:-}"`

func parseAccount(output string) account {
	v := parseValues(output)
	a := account{user: v["user"], isRoot: v["uid"] == "0", inDockerGroup: strings.Contains(v["groups"], " docker ")}
	if connection := strings.Fields(v["ssh"]); len(connection) == 4 {
		a.serverAddr, _ = netip.ParseAddr(connection[2]) // Without an address, the daemon chooses one.
		a.serverPort = connection[3]
	}
	return a
}

// parseFacts parses the output of inspectScript.
func parseFacts(output string) facts {
	v := parseValues(output)
	number := func(key string) int64 {
		n, _ := strconv.ParseInt(v[key], 10, 64) // A missing value is 0.
		return n
	}
	return facts{
		hostname: v["hostname"], system: v["system"], machine: v["machine"], kernel: v["kernel"],
		bootID: v["boot"], hasSystemd: v["systemd"] != "", packageManager: v["packages"],
		firewall: v["firewall"], tcp: parsePorts(v["tcp"]), udp: parsePorts(v["udp"]),
		dataDir: v["datadir"], freeDataMB: int(number("freedata") >> 10), freeProgramsMB: int(number("freeprograms") >> 10),
		engine: v["engine"], engineSwarm: v["swarm"], engineIsSnap: v["snap"] != "",
		hasNoEnginePackage: v["enginepackage"] == "no",
		binary:             v["binary"], packageKind: release.Kind(v["package"]), installed: v["installed"],
		isHeld: v["held"] != "", cannotUnpack: v["rpm2archive"] == "no",
		unitActive: v["unit"] == "active", dataFormat: int(number("format")),
	}
}

func parseValues(output string) map[string]string {
	values := map[string]string{}
	for line := range strings.SplitSeq(output, "\n") {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	return values
}

func parsePorts(hexadecimal string) (ports []int) {
	for field := range strings.FieldsSeq(hexadecimal) {
		if port, err := strconv.ParseUint(field, 16, 16); err == nil {
			ports = append(ports, int(port))
		}
	}
	return ports
}

// clockOffset returns how far a remote clock is ahead at least, if it was read between two local times.
func clockOffset(before, remote, after time.Time) time.Duration {
	if remote.Before(before) {
		return remote.Sub(before)
	}
	return max(0, remote.Sub(after))
}
