// Package doctor finds what is wrong with a node, and what to do about it. It is pure:
// the daemon gathers the facts, which takes seconds and changes nothing, and Diagnose
// turns them into findings.
//
// A finding is a failure if something does not work, and a warning if it works but will
// not last, or if the problem may be temporary. Otherwise it reports that a check
// passed: every check produces a finding. Failures and warnings say what to do.
package doctor

import (
	"slices"
	"strings"
)

// Level is the severity of a finding.
type Level string

const (
	OK   Level = "ok"
	Warn Level = "warn"
	Fail Level = "fail"
)

// The checks, in the order in which they are listed.
const (
	CheckCluster     = "cluster"
	CheckEngine      = "engine"
	CheckKernel      = "kernel"
	CheckDisk        = "disk"
	CheckCertificate = "certificate"
	CheckPaths       = "paths"
	CheckReach       = "reachability"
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
)

// Finding is the result of one check.
type Finding struct {
	Check   string
	Level   Level
	Subject string // the peer, port, file or other object that was checked
	Text    string
	Todo    string `json:",omitempty"` // empty if the check passed
}

// findings collects results.
type findings []Finding

func (f *findings) ok(check, subject, text string) {
	*f = append(*f, Finding{Check: check, Level: OK, Subject: subject, Text: text})
}

func (f *findings) warn(check, subject, text, todo string) {
	*f = append(*f, Finding{check, Warn, subject, text, todo})
}

func (f *findings) fail(check, subject, text, todo string) {
	*f = append(*f, Finding{check, Fail, subject, text, todo})
}

// Diagnose evaluates the facts.
func Diagnose(f Facts) []Finding {
	var out findings
	out.cluster(f)
	out.engine(f.Engine)
	out.kernel(f)
	out.disk(f.Disk, f.Member != nil && f.Member.Raft != nil)
	if m := f.Member; m != nil && !m.Replaced {
		out.engineDisk(m.EngineDisk)
		out.certificate(m.Certificate, f.Now)
		if !out.removed(f.Name, m.Peers) {
			out.dataPath(f.Name, m)
			out.reach(f.Name, m.Conflict != "", out.paths(f.Name, m.Underlay, m.Peers))
			out.clocks(m.Peers)
			if !m.Underlay.isCutOff() { // the managers may be well, and must not be replaced
				out.raft(m)
			}
		}
		out.nodes(m.Nodes, f.Now)
		if m.Conflict != "" && len(m.Nodes) == 0 { // a manager has listed itself
			out.conflict(f.Name, m.Conflict)
		}
		if m.Conflict == "" { // otherwise peers may not have its key
			out.encryption(m.Encryption, f.Now)
		}
		out.drift(m.Drift)
		out.ports(m.Ports)
		out.addresses(m.Addresses)
		out.floating(m.Floating)
		if m.NoIPv6 != "" {
			out.warn(CheckAddresses, "IPv6", "containers of this node have none: "+m.NoIPv6, "remove the cause, then restart the daemon; or ignore this: they have IPv4")
		}
		out.names(m.Names)
		out.audit(m.Audit, f.Now)
		out.backup(m.Backup, f.Now)
		out.volumes(m.Volumes, f.Now)
		out.unprotected(m.Unprotected)
		out.receivers(m.Receivers)
		out.jobLeftovers(m.JobLeftovers)
	}
	return out
}

// Failed reports whether any finding is a failure.
func Failed(all []Finding) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Level == Fail })
}

// oneLine joins an error of several lines into one.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
