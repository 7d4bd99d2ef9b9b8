// Package probe is the application that the compared projects run. It reports what it sees to the test, over a
// connection that it opens when it starts. So an observation starts no process, and does not depend on the commands
// that are being compared.
package probe

const (
	// Port is the TCP port on which servers tell their identity.
	Port = "8080"
	// CollectorFile is the file of the image that contains the address of the test's collector.
	CollectorFile = "/collector"
	// IdentityEnv is the variable that contains "PROJECT/SERVICE".
	IdentityEnv = "PROBE"
	// Scratch is a directory in the container's own file system.
	Scratch = "/scratch"
)

// Hello is the first message of each process to the collector.
type Hello struct {
	Project, Service string
	// Final is set by a process that exits at once, and is what that process has seen.
	Final *Report
}

// Request is a message from the collector to a process that keeps running. The answer is a Report.
type Request struct {
	// Names are the host names and IP addresses to connect to.
	Names []string
	// Write, unless it is empty, is written to a file in each volume and in Scratch.
	Write string
}

// Report is what a process sees.
type Report struct {
	// Facts has keys such as "env APP_MODE" and "file /data/web".
	Facts map[string]string
	// Peers has the server that has answered under each name.
	Peers map[string]Peer
}

// Peer is the identity of a server.
type Peer struct {
	Service string
	// Process is a random value that tells the replicas of a service apart.
	Process string
}
