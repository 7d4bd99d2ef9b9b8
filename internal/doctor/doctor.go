// Package doctor determines what is wrong with a node and how to fix it. The package is pure. The daemon
// gathers the facts, which takes a few seconds and changes nothing, and Diagnose turns the facts into
// findings.
//
// A finding is a failure if something does not work. It is a warning if something works now but will stop
// working, or if the problem may be temporary. Otherwise the finding reports that a check passed, so every
// check produces a finding. Failures and warnings include advice on what to do.
package doctor

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Finding, the result of one doctor check, and Level, the severity of a finding, are aliases of the types in
// the HTTP API.
type (
	Finding = endpoint.Finding
	Level   = endpoint.Level
)

// The levels of findings.
const (
	OK   = endpoint.LevelOK
	Warn = endpoint.LevelWarn
	Fail = endpoint.LevelFail
)

// These are the names of the doctor checks, in the order in which they are listed.
const (
	CheckCluster     = "cluster"
	CheckEngine      = "engine"
	CheckKernel      = "kernel"
	CheckDisk        = "disk"
	CheckCertificate = "certificate"
	CheckPaths       = "paths"
	CheckReach       = "reachability"
	CheckTraffic     = "traffic"
	CheckFirewall    = "firewall"
	CheckClock       = "clock"
	CheckRaft        = "raft"
	CheckNodes       = "nodes"
	CheckEncryption  = "encryption"
	CheckDrift       = "drift"
	CheckRoutes      = "routes"
	CheckPorts       = "ports"
	CheckAddresses   = "addresses"
	CheckNames       = "names"
	CheckAudit       = "audit"
	CheckBackup      = "backup"
	CheckAlerts      = "alerts"
	CheckVolumes     = "volumes"
	CheckAccess      = "access"
	CheckDefaults    = "defaults"
	CheckProduction  = "production"
)

// findings collects the results of doctor checks.
type findings []Finding

func (f *findings) ok(check, subject, text string) {
	*f = append(*f, Finding{Check: check, Level: OK, Subject: subject, Text: text})
}

func (f *findings) warn(check, subject, text, todo string) {
	*f = append(*f, Finding{Check: check, Level: Warn, Subject: subject, Text: text, Todo: todo})
}

func (f *findings) fail(check, subject, text, todo string) {
	*f = append(*f, Finding{Check: check, Level: Fail, Subject: subject, Text: text, Todo: todo})
}

// Diagnose evaluates the facts about a node and returns the findings of all checks.
func Diagnose(f Facts) []Finding {
	var out findings
	out.cluster(f)
	out.engine(f.Engine)
	if f.Member != nil && f.Engine.Error == "" {
		out.createContainer(f.Member.SelfTest.CreateContainer)
	}
	out.kernel(f)
	dataUses, engineUses := f.describeUses()
	out.disk(f.Disk, f.Member != nil && f.Member.Raft != nil, dataUses)
	if m := f.Member; m != nil && !m.Replaced {
		out.engineDisk(m.EngineDisk, engineUses)
		out.certificate(m.Certificate, f.Now)
		if !out.removed(f.Name, m.Peers) {
			out.dataPath(f.Name, m)
			out.reachability(f.Name, m.Conflict != "", out.paths(f.Name, m.Underlay, m.Peers))
			out.networkProblems(f.Name, m)
			out.traffic(f.Name, m)
			out.firewall(m.Firewall)
			out.clocks(m.Peers)
			// Skip the raft check if this node is cut off. The managers may be healthy, so the doctor must
			// not advise replacing them.
			if !m.Underlay.isCutOff() {
				out.raft(m)
			}
		}
		out.nodes(m.Nodes, f.Now)
		// Report this node's IP address or key conflict only on a worker. On a manager, the check of all
		// nodes has already reported the conflict.
		if m.Conflict != "" && len(m.Nodes) == 0 {
			out.conflict(f.Name, m.Conflict)
		}
		// If this node's IP address or key is rejected by the leader as a conflict, other nodes may not have
		// this node's WireGuard key. The encryption check is skipped in that case.
		if m.Conflict == "" {
			out.encryption(m.Encryption, f.Now)
		}
		out.drift(m.Drift)
		out.ports(m.Ports)
		out.addresses(m.Addresses, m.Hiding)
		out.floating(m.Floating)
		if m.NoIPv6 != "" {
			out.warn(CheckAddresses, "IPv6", "containers on this node have no IPv6 addresses: "+m.NoIPv6, "fix the cause, then restart the "+
				"daemon; or ignore this warning, because the containers still have IPv4")
		}
		out.names(m.Names)
		out.audit(m.Audit, f.Now)
		out.backup(m.Backup, f.Now)
		out.hungMounts(m.HungMounts, f.Name)
		out.volumes(m.Volumes, m.Backup, f.Now)
		out.unprotected(m.Unprotected)
		out.imageCopies(m.Images)
		out.receivers(m.Receivers)
		out.jobLeftovers(m.JobLeftovers)
		out.proxyPort("80/tcp", m.SelfTest.HTTP)
		out.proxyPort("443/tcp", m.SelfTest.HTTPS)
		out.failingRoutes(m.FailingRoutes)
		out.certificateOrders(m.CertificateOrders)
		out.defaults(m.Differences)
		out.production(m)
	}
	return out
}

// Failed reports whether any finding is a failure.
func Failed(all []Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Level == Fail })
}

// JoinRepeated joins the findings in which different checks give the same advice about the same subject. It is for human
// readers: programs may look for the finding of a particular check.
func JoinRepeated(all []Finding) (joined []Finding) {
	for _, f := range all {
		i := slices.IndexFunc(joined, func(earlier Finding) bool {
			hasAdvice := f.Todo != "" && strings.HasPrefix(earlier.Todo, f.Todo)
			return hasAdvice && earlier.Check != f.Check && earlier.Subject == f.Subject && earlier.Level == f.Level
		})
		if i < 0 {
			joined = append(joined, f)
		} else {
			joined[i].Text += "; " + f.Text
		}
	}
	return joined
}

// oneLine joins a multi-line error message into a single line.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
